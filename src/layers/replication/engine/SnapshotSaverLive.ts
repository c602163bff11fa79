/**
 * Creates snapshot files of this node's state (SPEC §16).
 *
 * `save` creates one file at a time, and the file holds every write that was acknowledged before the call.
 * `saveOwn` does not wait for other saves, and its file can lack acknowledged writes.
 *
 * Memory use must not grow with the size of the state.
 * Proof: `test/e2e/Snapshot.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import { invariant } from "../../../domain/Invariant.ts"
import * as SnapshotFile from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { SnapshotSaver } from "../../../services/replication/SnapshotSaver.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as WallClock from "../../base/runtime/WallClock.ts"
import * as SnapshotSource from "./SnapshotSource.ts"

type Parts = ClusterKey | Keystore | Boot | Sidecar | SnapshotSource.Needs | Telemetry

const end = new Uint8Array()

const saveDurable = Effect.gen(function* () {
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const { clusterId, groupId } = yield* Boot
  const { counters } = yield* Telemetry
  yield* Effect.orDie(Effect.flatMap(StateStore, ({ flush }) => flush))
  const source = yield* Effect.orDie(SnapshotSource.open(groupId, { isForFile: true }))
  invariant(source !== undefined, "a member has applied at least one entry")
  const { level, revision, snapshot } = source
  const wrappedSibling = sidecar.state().keys[0]?.wrapped
  const fileKey = keystore.hasKek
    ? yield* keystore.drawFileKey(clusterId, wrappedSibling)
    : undefined
  const savedAtMillis = yield* WallClock.nowMillis
  const slot = fileKey && { keyId: fileKey.key.id, wrapped: fileKey.wrapped }
  const { index } = snapshot
  const place = { level, clusterId, savedAtMillis, index, revision }
  const head: SnapshotFile.Head = { ...place, slot, origin: SnapshotProof.unknown }
  const origin = yield* originOf(head)
  const writer = new SnapshotFile.SnapshotFileWriter({ ...head, origin }, fileKey?.key)
  return Stream.make<ReadonlyArray<Uint8Array>>(writer.begin).pipe(
    // Clients of earlier releases cannot decode a new error, but they show the message of a defect.
    Stream.concat(Stream.map(Stream.orDie(source.bytes), (piece) => writer.frame(piece, false))),
    Stream.concat(
      Stream.suspend(() => {
        counters.snapshotSavedAtMillis = savedAtMillis
        return Stream.make(writer.frame(end, true))
      })
    )
  )
})

/** Returns the HMAC proofs and the signature that authenticate a snapshot file. A plaintext file has none. */
const originOf = Effect.fnUntraced(function* (head: SnapshotFile.Head) {
  if (head.slot === undefined) return SnapshotProof.unknown
  const { proveFile } = yield* Keystore
  const key = (yield* ClusterKey).current()
  const provable = SnapshotFile.provable(head)
  const proofs = yield* proveFile?.(provable, head.slot.wrapped) ?? Effect.succeed([])
  const signature = key && SnapshotProof.sign(key, provable)
  return { proofs, ...(signature && { signature }) } satisfies SnapshotProof.Origin
})

/**
 * Parses the header in the first bytes of a snapshot file, and returns the proofs and signature for that
 * file. Returns no proofs if the header is invalid.
 */
const originOfBytes = (begin: Uint8Array) => {
  const reader = new SnapshotFile.SnapshotFileReader()
  reader.push(begin)
  const head = Result.getOrUndefined(reader.head())
  return head === undefined ? Effect.succeed(SnapshotProof.unknown) : originOf(head)
}

const make = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const context = yield* Effect.context<Parts>()
  const turn = yield* Semaphore.make(1)
  const save = Effect.gen(function* () {
    // Save one snapshot at a time, to limit the growth of the database file: LMDB cannot reuse old pages
    // while a snapshot is being read. A fiber holds the turn, so that the wait for it can be interrupted.
    const hasTurn = yield* Latch.make(false)
    const hold = turn.withPermits(1)(Effect.andThen(hasTurn.open, Effect.never))
    yield* Effect.forkScoped(hold, { startImmediately: true })
    yield* hasTurn.await
    yield* engine.readIndex
    return yield* saveDurable
  })
  return SnapshotSaver.of({
    save: withServices(save, context),
    saveOwn: withServices(saveDurable, context),
    prove: (begin) => Effect.provideContext(originOfBytes(begin), context)
  })
})

/**
 * Runs `effect` with the services in `context`, in a child of the caller's scope. If the effect fails, the
 * child scope is closed at once. A failed save thus releases the lock that allows only one save at a time. If
 * the lock stayed held, a retry would wait for it forever.
 */
const withServices = <A, E, R>(
  effect: Effect.Effect<A, E, R | Scope.Scope>,
  context: Context.Context<R>
): Effect.Effect<A, E, Scope.Scope> =>
  Effect.uninterruptibleMask((restore) =>
    Effect.gen(function* () {
      const attempt = yield* Scope.fork(yield* Effect.scope)
      const scoped = Effect.provideContext(effect, Context.add(context, Scope.Scope, attempt))
      return yield* Effect.onExit(restore(scoped), (exit) =>
        Exit.isFailure(exit) ? Scope.close(attempt, exit) : Effect.void
      )
    })
  )

export const layer: Layer.Layer<SnapshotSaver, never, Parts | RaftEngine> = Layer.effect(
  SnapshotSaver,
  make
)
