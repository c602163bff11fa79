/**
 * Receives and installs a snapshot (SPEC §16). `receive` stages the snapshot beside the current state and
 * checks it. `install` then replaces the state and the log.
 *
 * Only `install` runs in the engine's loop. A failure before `install` changes nothing. An installed state
 * must be complete, and must pass the checks at the next start-up. Memory use must not grow with the size of
 * the snapshot.
 * Proof: `test/layers/engine/SnapshotTransfer.test.ts`, `test/layers/engine/SnapshotCrash.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import type { ClusterId, GroupId } from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import type { HardState } from "../../domain/raft/HardState.ts"
import {
  SnapshotCorrupted,
  type SnapshotInconsistent,
  type SnapshotVersionUnknown
} from "../../domain/snapshot/Errors.ts"
import * as SnapshotCheck from "../../domain/snapshot/SnapshotCheck.ts"
import { SnapshotDecoder, type SnapshotOf } from "../../domain/snapshot/SnapshotStream.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { type Staging, type StagingFailure, StateStore } from "../../services/storage/StateStore.ts"

/** A snapshot that is complete, durable and checked, but not installed yet. */
export interface Received {
  readonly of: SnapshotOf
  /** The snapshot's encryption state, members and applied position. */
  readonly state: ReplicatedState.ReplicatedState
  readonly staging: Staging
}

/** Why a snapshot is rejected. Only a `StateWriteFailure` is fatal to the node. */
export type ReceiveFailure =
  | SnapshotCorrupted
  | SnapshotVersionUnknown
  | SnapshotInconsistent
  | ReplicatedState.LoadFailure
  | StagingFailure

/** Stages a snapshot at the speed of the disk. Closing the scope deletes an uninstalled snapshot. */
export const receive = <E>(
  identity: { readonly groupId: GroupId; readonly clusterId: ClusterId },
  bytes: Stream.Stream<Uint8Array, E>
): Effect.Effect<Received, E | ReceiveFailure, StateStore | Scope.Scope> =>
  Effect.gen(function* () {
    const staging = yield* Effect.flatMap(StateStore, (store) => store.stage)
    const decoder = new SnapshotDecoder()
    yield* Stream.runForEach(bytes, (piece) =>
      Effect.flatMap(
        Effect.suspend(() => Effect.fromResult(decoder.push(piece))),
        (rows) => (rows.length === 0 ? Effect.void : staging.write(rows))
      )
    )
    const { isComplete, of } = decoder
    if (!isComplete || of === undefined)
      return yield* new SnapshotCorrupted({ reason: "truncated" })
    staging.begunAt(of.ceiling)
    const reader = yield* staging.complete
    const state = yield* Effect.fromResult(SnapshotCheck.check(reader, { ...identity, of }))
    return { of, state, staging }
  })

/**
 * Installs the snapshot in the log and then in the store. The install takes effect with one log commit, which
 * also stores `hardState`. Never call this while entries are being applied or persisted.
 */
export const install = (
  { of, staging }: Received,
  hardState?: HardState | undefined
): Effect.Effect<void, LogWriteFailure, RaftLogStore | StateStore> =>
  Effect.gen(function* () {
    const log = yield* RaftLogStore
    const store = yield* StateStore
    const { ceiling: index, cutover, term } = of
    const { generation } = staging
    yield* store.install(staging, log.install({ index, term, cutover, generation, hardState }))
  })
