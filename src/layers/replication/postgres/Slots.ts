/**
 * Delays the response to adding or removing a KEK until a snapshot with that change is saved (SPEC §25).
 *
 * The next process to open the log may have no local state and only one KEK. That process must rebuild the
 * state from the stored snapshot and entries, so they must never require both the old and the new KEK.
 * Proof: `test/layers/node/SharedMistakes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Semaphore from "effect/Semaphore"
import { NodeStopped, ProposalTimedOut } from "../../../domain/replication/engine/Errors.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const { forget } = yield* LogCompaction
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  const sidecar = yield* Sidecar
  const { flush } = yield* StateStore
  const trim = Effect.suspend(() => {
    const { rewrappedIndex } = sidecar.state()
    return rewrappedIndex === 0 ? Effect.void : Effect.andThen(flush, forget(rewrappedIndex))
  }).pipe(Effect.mapError(({ message }) => new NodeStopped({ reason: message })))
  const awaitSnapshot = RunningClock.timeoutOrElse(trim, {
    duration: timeoutMillis,
    orElse: () => Effect.fail(new ProposalTimedOut({ timeoutMillis }))
  })
  const oneAtATime = Semaphore.makeUnsafe(1).withPermits(1)
  /**
   * Waits until the previous change of the KEKs is in a saved snapshot. Then runs `call`, and waits until the
   * new change is in a saved snapshot too. The first wait is needed because the previous change may have
   * timed out before its snapshot was saved.
   */
  const change = <A, E>(call: Effect.Effect<A, E>) =>
    oneAtATime(Effect.andThen(awaitSnapshot, Effect.tap(call, awaitSnapshot)))
  return EncryptionAdmin.of({
    ...admin,
    addSlot: (slot) => change(admin.addSlot(slot)),
    removeSlots: (names) => change(admin.removeSlots(names))
  })
})

/** Wraps an existing `EncryptionAdmin`, so that `addSlot` and `removeSlots` wait for a saved snapshot. */
export const layer = Layer.effect(EncryptionAdmin, make)
