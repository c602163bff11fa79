/**
 * A snapshot to send: this node's durable state at one moment, as a pull-based stream (SPEC §16).
 *
 * No copy is stored. Instead, a read-only transaction stays open on that version of the state until the scope
 * closes. The snapshot holds only changes that are flushed to disk, so it can be older than the state in
 * memory.
 * Proof: `test/layers/replication/engine/SnapshotTransfer.test.ts`,
 * `test/layers/base/runtime/TimeSlice.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { SidecarState } from "../../../domain/encryption/SidecarState.ts"
import type { GroupId, Revision } from "../../../domain/Ids.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import type { Snapshot } from "../../../domain/replication/raft/Snapshot.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import { StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import * as RowCopy from "../../../domain/replication/snapshot/RowCopy.ts"
import { SnapshotChunks } from "../../../domain/replication/snapshot/SnapshotChunks.ts"
import type { SnapshotOf } from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as TimeSlice from "../../base/runtime/TimeSlice.ts"

export interface SnapshotSource {
  readonly of: SnapshotOf
  /**
   * The index, term and members of this snapshot. Send these values instead of the values in the Raft core's
   * `InstallSnapshot` message, which may be older.
   */
  readonly snapshot: Snapshot
  /** The revision of the state machine in this snapshot. */
  readonly revision: Revision
  /** The cluster's level in this snapshot. A reader must support that level. */
  readonly level: number
  /** The encryption state in this snapshot, including the wrapped data keys. */
  readonly sidecar: SidecarState
  /**
   * The header, then the chunks, each built on demand. If you consume the stream again, it starts again from
   * the header. At a damaged row, the stream marks this member and fails.
   */
  readonly bytes: Stream.Stream<Uint8Array, StateDamaged>
}

export type Needs = DamageMark | Keystore | StateStore

/**
 * Opens the current durable state. Returns `undefined` if no entry was applied yet.
 *
 * A convicted member gives its state to no other member. It may still save a file whose rows all pass,
 * because it might hold the last copy.
 */
export const open = (
  groupId: GroupId,
  options?: { readonly isForFile: boolean }
): Effect.Effect<
  SnapshotSource | undefined,
  ReplicatedState.LoadFailure | StateDamaged,
  Needs | Scope.Scope
> =>
  Effect.gen(function* () {
    const keystore = yield* Keystore
    const mark = yield* DamageMark
    const requireTrusted = Effect.suspend(() => {
      const reason = mark.current()
      const isTrusted =
        options?.isForFile === true ? reason !== "outvoted" : !Mark.isConvicted(reason)
      const detail = `this member has the mark "${reason}"`
      return isTrusted ? Effect.void : Effect.fail(new StateDamaged({ detail }))
    })
    yield* requireTrusted
    const { reader, rowCountOf } = yield* mark.reading((yield* StateStore).snapshot)
    const state = yield* mark.reading(Effect.fromResult(ReplicatedState.load(reader, groupId)))
    if (state === undefined || state.applied.index === 0) return undefined
    const metadata = CopyCheck.attempt(() => CopyCheck.requireSoundMetadata(reader, groupId))
    yield* mark.reading(Effect.fromResult(metadata))
    const { applied, members, sidecar } = state
    const { index, revision, term } = applied
    const of = { ceiling: index, cutover: sidecar.raftEnvelopeCutoverIndex, term }
    const reading = CopyCheck.readingOf(state, keystore.get)
    // The view can be older than the retirement of a data key. A row that fails then proves no damage.
    const hasKeys = sidecar.keys.every(({ id }) => reading.keys(id) !== undefined)
    const copyOf = RowCopy.copyOf(reading, state.resealing)
    const bytes = Stream.suspend(() =>
      streamOf(new SnapshotChunks(reader, of, { ...options, copyOf, rowCountOf }))
    ).pipe(
      Stream.tapError((error) =>
        hasKeys ? Effect.ignore(mark.reading(Effect.fail(error))) : Effect.void
      ),
      Stream.tap(() => requireTrusted)
    )
    const snapshot = { index, term, membership: members.configuration }
    return { of, snapshot, revision, level: members.level, sidecar, bytes }
  })

/**
 * Converts the chunks to a stream that builds each chunk on demand. The stream yields the thread by itself,
 * because a socket with a fast reader never makes the sender wait.
 */
const streamOf = (chunks: SnapshotChunks): Stream.Stream<Uint8Array, StateDamaged> => {
  const next = Effect.fnUntraced(function* (turn: TimeSlice.TimeSlice) {
    yield* turn.pause
    const piece = yield* Effect.fromResult(
      CopyCheck.attempt(() => turn.portion(() => chunks.next()))
    )
    return piece === undefined ? undefined : ([piece, turn] as const)
  })
  return Stream.unwrap(Effect.map(TimeSlice.make, (turn) => Stream.unfold(turn, next)))
}
