/**
 * Remembers that this node has lost entries that it had acknowledged (SPEC §26). Such a node may have lost
 * votes too. It could help to elect a leader that lacks committed writes, so it must stay out of Raft, also
 * after a restart. Proof: `test/layers/replication/engine/RollbackGuard.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Readiness from "../../../domain/replication/engine/Readiness.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { ForgetsRollback } from "../../../services/replication/ForgetsRollback.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"

export interface RollbackGuard {
  readonly isTripped: () => boolean
  readonly trip: () => void
}

const note = "note/rollback"

export const make = Effect.gen(function* () {
  const { readNote, writeNote } = yield* LocalStore
  const { report } = yield* Telemetry
  const isStored = (yield* attempt(() => readNote(note))) !== undefined
  const isForgotten = isStored && (yield* ForgetsRollback)
  if (isForgotten) yield* writeNote(note, undefined)
  const tripped = Latch.makeUnsafe(isStored && !isForgotten)
  const store = Effect.suspend(() => {
    report({ _tag: "LogRolledBack", detail: Readiness.rolledBack })
    return Effect.catch(writeNote(note, Buffer.of(1)), ({ message }) => Effect.logError(message))
  })
  yield* Periodic.fork(
    "rollback note",
    Effect.andThen(tripped.await, Effect.uninterruptible(store))
  )
  return {
    isTripped: () => tripped.isOpen(),
    trip: () => void tripped.openUnsafe()
  } satisfies RollbackGuard
})
