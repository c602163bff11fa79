/**
 * Inspects the disk of a stopped node. It searches the raw bytes as a thief would (`DiskScan`), and digests
 * every row of the state. `LogSides` reads the log's entries.
 */
import { createHash } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../src/domain/apply/ReplicatedState.ts"
import { tablesInOrder } from "../../src/domain/snapshot/SnapshotStream.ts"
import { behind, type StateReader } from "../../src/domain/state/StateTransaction.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as DiskScan from "./DiskScan.ts"

export interface Needles {
  /** Written in phase 0. */
  readonly control: { readonly key: string; readonly value: string }
  /** Written after the cutover was answered. */
  readonly canary: { readonly key: string; readonly value: string }
  /** A string in every value that clients wrote after the cutover was answered. */
  readonly sealedMark: string
}

export interface Searched {
  readonly controlInLog: boolean
  readonly controlInState: boolean
  readonly canaryInLog: boolean
  /** Considers only values, because the state stores keys in plaintext. */
  readonly canaryInState: boolean
}

/** Reports which of the needles are on the disk in plaintext. */
export const search = (directory: string, { canary, control, sealedMark }: Needles) =>
  Effect.map(
    Effect.promise(() =>
      DiskScan.scan(directory, [control.key, control.value, canary.key, canary.value, sealedMark])
    ),
    ([controlKey, controlValue, canaryKey, canaryValue, mark]): Searched => ({
      controlInLog: controlKey!.inLog && controlValue!.inLog,
      controlInState: controlKey!.inState && controlValue!.inState,
      canaryInLog: canaryKey!.inLog || canaryValue!.inLog || mark!.inLog,
      canaryInState: canaryValue!.inState || mark!.inState
    })
  )

/** Returns the applied index, and a digest of every row of the state. */
export const readState = (directory: string) =>
  Effect.gen(function* () {
    const { reader } = yield* StateStore
    const state = Result.getOrThrow(ReplicatedState.load(reader, groupId))
    return { appliedIndex: state?.applied.index ?? 0, ...digestOf(reader) }
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

const pageRows = 1_000

function digestOf(reader: StateReader) {
  let rowCount = 0
  const hash = createHash("sha256")
  const add = (bytes: Uint8Array) => hash.update(`${bytes.length}:`).update(bytes)
  for (const table of tablesInOrder) {
    hash.update(`${table};`)
    let from: Uint8Array | undefined
    for (;;) {
      const rows = reader.range(table, { from, limit: pageRows })
      for (const { key, value } of rows) add(key) && add(value)
      rowCount += rows.length
      const last = rows.at(-1)
      if (last === undefined) break
      from = behind(last.key)
    }
  }
  return { rowCount, digest: hash.digest("hex") }
}
