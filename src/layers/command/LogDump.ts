/**
 * Reads the Raft log of a stopped node, one entry at a time, for `sealog log dump`.
 *
 * The dump checks each record for damage, as a running node does. It refuses a directory that is in use, and
 * never decrypts an entry.
 * Proof: `test/e2e/Admin.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as EntrySealing from "../../domain/encryption/audit/EntrySealing.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as ReplicatedState from "../../domain/replication/apply/ReplicatedState.ts"
import type { Entry } from "../../domain/replication/raft/Entry.ts"
import * as Position from "../../domain/replication/raft/Position.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { attempt } from "../base/runtime/SynchronousFailure.ts"
import { groupId } from "../node/Node.ts"
import * as StoppedNode from "../node/StoppedNode.ts"

/** One line of a dump. */
export interface DumpedEntry {
  readonly index: number
  readonly term: number
  readonly kind: Entry["kind"]
  /**
   * Whether the entry is sealed. The dump decides this by comparing the entry's index with the cutover index,
   * and never guesses from the entry's bytes (SPEC §11).
   */
  readonly sealed: boolean
  /** The id of the key that sealed the entry, or 0 for a plaintext entry. */
  readonly keyId: number
  /** The size of the entry's data in bytes. */
  readonly bytes: number
  /** The data in base64. Present only with `raw`. */
  readonly data?: string
}

export interface DumpOptions {
  readonly directory: string
  /** The first index to dump. Defaults to the start of the log. */
  readonly from?: number | undefined
  /** The index to stop before. Defaults to the end of the log. */
  readonly until?: number | undefined
  readonly raw: boolean
}

const pieceBytesMax = 4 * Limits.mebibyte

/** Calls `emit` for each entry in `[from, until)`. Reads the log in pieces of bounded size. */
export const entries = <E>(
  options: DumpOptions,
  emit: (entry: DumpedEntry) => Effect.Effect<void, E>
) =>
  Effect.gen(function* () {
    const { reader } = yield* RaftLogStore
    const state = yield* Effect.fromResult(
      ReplicatedState.loadHead((yield* StateStore).reader, groupId)
    )
    const sealing = new EntrySealing.EntrySealing(state)
    const end = Position.after(reader.lastIndex())
    const until = Position.smaller(end, (options.until ?? end) as LogIndex)
    const firstToEmit = Position.larger(reader.firstIndex(), (options.from ?? 0) as LogIndex)
    let from = Position.larger(
      reader.firstIndex(),
      Position.smaller(firstToEmit, Position.after(sealing.appliedIndex))
    )
    while (from < until) {
      const piece = yield* attempt(() => reader.entries(from, until, pieceBytesMax))
      for (const entry of piece) {
        const isSealed = sealing.passed(entry)
        if (entry.index >= firstToEmit) yield* emit(toDumpedEntry(entry, isSealed, options.raw))
      }
      from = Position.plus(from, piece.length)
    }
  }).pipe(Effect.provide(StoppedNode.stores(options)), Effect.scoped)

function toDumpedEntry(entry: Entry, sealed: boolean, raw: boolean): DumpedEntry {
  const { data, index, kind, term } = entry
  return {
    index,
    term,
    kind,
    sealed,
    keyId: sealed ? EntrySealing.keyIdOf(entry) : 0,
    bytes: data.length,
    ...(raw ? { data: Buffer.from(data).toString("base64") } : {})
  }
}
