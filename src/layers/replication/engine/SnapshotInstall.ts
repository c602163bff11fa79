/**
 * Receives and installs a snapshot (SPEC §16). `receive` stages the snapshot beside the current state and
 * checks it. `install` then replaces the state and the log.
 *
 * Only `install` runs in the engine's loop. A failure before `install` changes nothing. An installed state
 * must be complete, and must pass the checks at the next start-up. Memory usage must not grow with the size
 * of the snapshot.
 * Proof: `test/layers/replication/engine/SnapshotTransfer.test.ts`,
 * `test/layers/replication/engine/SnapshotCrash.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { KekMismatch, KekUnavailable } from "../../../domain/encryption/Errors.ts"
import { NameSealing } from "../../../domain/encryption/names/NameSealing.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { ClusterId, GroupId, LogIndex } from "../../../domain/Ids.ts"
import type * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import type { Reading } from "../../../domain/replication/apply/SealedValueStore.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import type { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import type { HardState } from "../../../domain/replication/raft/HardState.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import {
  SnapshotCorrupted,
  SnapshotInconsistent,
  type SnapshotVersionUnknown
} from "../../../domain/replication/snapshot/Errors.ts"
import * as RowCopy from "../../../domain/replication/snapshot/RowCopy.ts"
import * as SnapshotCheck from "../../../domain/replication/snapshot/SnapshotCheck.ts"
import * as SnapshotState from "../../../domain/replication/snapshot/SnapshotState.ts"
import {
  SnapshotDecoder,
  type SnapshotOf,
  type TableRow
} from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { changesOf } from "../../../domain/storage/Changes.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import {
  type Staging,
  type StagingFailure,
  StateStore
} from "../../../services/storage/StateStore.ts"

/** A snapshot that is complete, durable and checked, but not installed yet. */
export interface Received {
  readonly of: SnapshotOf
  /** The snapshot's encryption state, members and applied position. */
  readonly state: ReplicatedState.ReplicatedState
  readonly staging: Staging
  /** Why the rows could not be opened; see `defersKeyFailure`. Such a snapshot must not be installed. */
  readonly keyFailure?: KekMismatch | KekUnavailable | undefined
}

/** Why a snapshot is rejected. Only a `StateWriteFailure` is fatal to the node. */
export type ReceiveFailure =
  | SnapshotCorrupted
  | SnapshotVersionUnknown
  | SnapshotInconsistent
  | ReplicatedState.LoadFailure
  | StagingFailure
  | KekMismatch
  | KekUnavailable

export interface Receiver {
  readonly groupId: GroupId
  readonly clusterId: ClusterId
  /**
   * Used to unwrap the DEK that encrypts the names of keys. If this is omitted, the state store must already
   * have that DEK, and the rows are not verified.
   */
  readonly keystore?: Keystore["Service"]
  /** Returns a failure to unwrap the values' DEKs in `keyFailure`, for a caller that halts on it. */
  readonly defersKeyFailure?: boolean
  /** Accepts damaged rows, because there is no other copy to fetch. */
  readonly isLastCopy?: boolean
  /** Wraps each wait for the disk. */
  readonly onDisk?: <A, E, R>(work: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
}

/**
 * Writes a snapshot to disk beside the current state, and checks it. The stream is read only as fast as the
 * disk can write. Closing the scope deletes the snapshot unless it has been installed.
 */
export const receive = <E>(
  {
    defersKeyFailure = false,
    isLastCopy = false,
    keystore,
    onDisk = (work) => work,
    ...identity
  }: Receiver,
  bytes: Stream.Stream<Uint8Array, E>
): Effect.Effect<Received, E | ReceiveFailure, StateStore | Scope.Scope> =>
  Effect.gen(function* () {
    const staging = yield* Effect.flatMap(StateStore, (store) => onDisk(store.stage))
    if (keystore !== undefined) staging.unlock(keystore.get)
    const decoder = new SnapshotDecoder()
    const sealing = new NameSealing(identity.groupId)
    const verify = keystore === undefined || isLastCopy ? undefined : makeVerify(keystore, identity)
    let keyFailure: Received["keyFailure"]
    yield* Stream.runForEach(
      bytes,
      Effect.fnUntraced(function* (piece) {
        const rows = yield* Effect.fromResult(decoder.push(piece))
        if (rows.length === 0) return
        const heads = rows.filter(({ table }) => table === "sidecar" || table === "members")
        if (keystore !== undefined && sealing.observe(changesOf(heads))) {
          yield* unwrapNamesKey(keystore, sealing, { ...identity, ceiling: decoder.of!.ceiling })
        }
        if (verify !== undefined) keyFailure ??= yield* verify(rows, decoder.of!.ceiling)
        if (keyFailure !== undefined && !defersKeyFailure) return yield* keyFailure
        yield* onDisk(staging.write(rows))
      })
    )
    const { isComplete, of } = decoder
    if (!isComplete || of === undefined)
      return yield* new SnapshotCorrupted({ reason: "truncated" })
    staging.begunAt(of.ceiling)
    const reader = yield* onDisk(staging.complete)
    const state = yield* Effect.fromResult(SnapshotCheck.check(reader, { ...identity, of }))
    return { of, state, staging, keyFailure }
  })

/**
 * Returns a function that opens each arriving row, so that this node installs no unreadable row,
 * and none that a rewrite should have sealed.
 * That function returns the failure if the data keys cannot be unwrapped.
 */
function makeVerify(keystore: Keystore["Service"], { clusterId, groupId }: Receiver) {
  const metadata = new SnapshotState.SnapshotState()
  let reading: Reading | undefined
  let isDue: ReturnType<typeof RowCopy.isDueOf> = () => false
  return Effect.fnUntraced(function* (rows: ReadonlyArray<TableRow>, ceiling: LogIndex) {
    for (const row of rows) {
      metadata.add(row)
      if (!SnapshotState.isLarge(row.table)) continue
      if (reading === undefined) {
        const state = yield* Effect.fromResult(metadata.load(groupId))
        if (state?.sidecar.clusterId !== clusterId) {
          return yield* new SnapshotInconsistent({ ceiling, reason: state ? "cluster" : "empty" })
        }
        const missing = state.sidecar.keys.filter(
          ({ id, purpose }) => purpose === "storage" && keystore.get(id) === undefined
        )
        const unwrapped = yield* Effect.result(
          missing.length === 0 ? Effect.void : keystore.unwrap(missing)
        )
        if (unwrapped._tag === "Failure") return unwrapped.failure
        reading = CopyCheck.readingOf(state, keystore.get)
        isDue = RowCopy.isDueOf(reading, state.resealing)
      }
      if (!RowCheck.isSound(row.table, row, reading)) {
        return yield* new SnapshotCorrupted({ reason: "malformed", hasDamagedRow: true })
      }
      // The new file will count as sealed, so the sender must have done what the rewrite has ordered.
      if (isDue(row.table, row)) return yield* new SnapshotCorrupted({ reason: "malformed" })
    }
    return undefined
  })
}

/**
 * Unwraps the DEK that encrypts the names of keys in the staged file.
 */
const unwrapNamesKey = Effect.fnUntraced(function* (
  keystore: Keystore["Service"],
  { keyId, sidecar }: NameSealing,
  { ceiling, clusterId }: { readonly ceiling: LogIndex; readonly clusterId: ClusterId }
) {
  if (keyId === undefined || sidecar === undefined) return
  if (sidecar.clusterId !== clusterId)
    return yield* new SnapshotInconsistent({ ceiling, reason: "cluster" })
  if (keystore.get(keyId) === undefined)
    yield* keystore.unwrap([SidecarState.keyOf(sidecar, keyId)!])
})

/**
 * Makes a received snapshot the current state. `RaftLogStore` records the switch in the same disk commit that
 * writes `hardState`. After that commit, `StateStore` uses the new state. Never call this while entries are
 * being applied or persisted.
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
