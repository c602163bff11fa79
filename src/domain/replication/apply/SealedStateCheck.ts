/**
 * Detects a contradiction in a node's stored state: the sidecar says that encryption was never enabled, but
 * other data shows the opposite (SPEC §17). The evidence is a sealed value, or a node that is registered to
 * encrypt log entries.
 *
 * A node must not run on such a state, because the node would report the sealed values as corrupt, and write
 * new values in plaintext.
 *
 * This module checks only the first `valuesMax` values, because a full scan would delay every start. If the
 * check misses a sealed value, the node starts, but any read of that value fails.
 * Proof: `SealedStateCheck.test.ts`.
 */
import * as Result from "effect/Result"
import { SealedStateNotEnabled } from "../../encryption/Errors.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import * as Span from "../../store/kv/Span.ts"
import * as Value from "../../store/kv/Value.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"

/** The number of values to check. They are read in small pages, because each can be as large as 1 MiB. */
export const valuesMax = 4096
const pageRows = 16

export function problemOf(
  { applied, registry, sidecar }: Pick<ReplicatedState, "applied" | "registry" | "sidecar">,
  reader: StateReader
): SealedStateNotEnabled | undefined {
  const appliedIndex = applied.index
  if (sidecar.keys.length === 0 && registry.writers.length > 0) {
    return new SealedStateNotEnabled({ found: "writer", appliedIndex })
  }
  if (sidecar.storageEnvelopeIndex !== 0) return undefined
  return hasSealedValue(reader)
    ? new SealedStateNotEnabled({ found: "value", appliedIndex })
    : undefined
}

function hasSealedValue(reader: StateReader): boolean {
  let from: Uint8Array = new Uint8Array(0)
  for (let checkedCount = 0; checkedCount < valuesMax; checkedCount += pageRows) {
    const rows = reader.range("kv", { from, limit: pageRows, isTolerant: true })
    if (rows.some(({ damage, value }) => damage === undefined && isSealed(value))) return true
    if (rows.length < pageRows) return false
    from = Span.behind(rows.at(-1)!.key)
  }
  return false
}

/** A damaged value counts as not sealed here. The damage is reported later, when the value is read. */
const isSealed = (stored: Uint8Array): boolean => {
  const value = Value.decode(stored)
  return Result.isSuccess(value) && value.success.isSealed
}
