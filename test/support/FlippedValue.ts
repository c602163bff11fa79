/** Damages a stored value on a memory disk, in any format of the state. */
import { keyText } from "../../src/domain/storage/Changes.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"

/** Flips the lowest bit of the byte `at` of the key's value, counted from its header or from its end. */
export function flipInValue(
  disk: MemoryDisk,
  key: Uint8Array,
  { at = -1, table = "kv" }: { readonly at?: number; readonly table?: "kv" | "history" } = {}
): void {
  disk.flush()
  const { durableStoredTables, storedTables, tables } = disk.state
  const value = tables[table].get(keyText(key))!
  const rows = storedTables[table].range({})
  const row =
    rows.find((row) => keyText(row.key) === keyText(key)) ??
    rows.find((row) => value.equals(row.value.subarray(-value.length)))!
  row.value[row.value.length + (at < 0 ? at : at - value.length)]! ^= 1
  for (const stored of [storedTables, durableStoredTables]) {
    stored[table].set(keyText(row.key), Buffer.from(row.value))
  }
}
