/**
 * Calls a workflow again if a stopping runner interrupts the call, as `docs/embed/effect-cluster.md` advises.
 *
 * A stopping runner's RPC server answers its open calls with an interruption, and Effect passes that on to
 * the caller. Proof: `test/workflow-rounds/Reattaching.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"

/** A workflow that was itself interrupted gives the same answer to every call, so the calls need a limit. */
const repeatsMax = 3

/** Runs `onInterrupted` for each interrupted call. An interruption of the caller itself is not caught. */
export const call = <A, E, R>(
  execute: Effect.Effect<A, E, R>,
  onInterrupted: Effect.Effect<void>
) =>
  Effect.sandbox(execute).pipe(
    Effect.tapError((cause) => (Cause.hasInterruptsOnly(cause) ? onInterrupted : Effect.void)),
    Effect.retry({ while: Cause.hasInterruptsOnly, times: repeatsMax }),
    Effect.catch(Effect.failCause)
  )
