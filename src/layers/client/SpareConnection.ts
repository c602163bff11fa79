/**
 * A second connection to a node, for renewals that are late behind the client's own traffic (SPEC §23).
 *
 * It opens only if enough bytes have passed to explain the delay, so an election does not double the
 * connections of a fleet. Its failures reach no caller, because the first connection still carries each
 * renewal. Proof: `test/layers/client/LeasesClient.test.ts`, `MeteredLink.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as RcMap from "effect/RcMap"
import type * as Scope from "effect/Scope"
import type { EndpointUnreachable } from "../../domain/api/Errors.ts"
import * as Limits from "../../domain/Limits.ts"
import { LeaseUnknown } from "../../domain/lease/Errors.ts"
import type { RpcConnection } from "../wire/Connection.ts"

/** A renewal is late after this time. The shortest lease then still has time for a handshake. */
const lateMillis = 250
/** Fewer bytes cannot make a renewal late, even on the slowest link. */
const bytesMin = lateMillis * Limits.linkBytesPerMilliMin
/** The connection closes after this time without a renewal. */
const idleMillis = 10_000
const retryMillis = 500

/**
 * Returns a function that awaits `first`, a request on `connection`. If that is late, `send` repeats it on
 * the spare connection, and the earlier answer counts. `open` connects to the client's current node.
 */
export const make = Effect.fnUntraced(function* (
  open: Effect.Effect<RpcConnection, EndpointUnreachable, Scope.Scope>
) {
  const spares = yield* RcMap.make({ lookup: (_: string) => open, idleTimeToLive: idleMillis })
  let generation = 0
  /** A connection's byte count when its last answered renewal left. Those bytes delay no later renewal. */
  const clearedBytes = new WeakMap<RpcConnection, number>()

  /** A failed spare is replaced once, after a pause, however many renewals have met it. */
  const replace = (endpoint: string): Effect.Effect<void> => {
    const failed = generation
    return Effect.flatMap(Effect.sleep(retryMillis), () => {
      if (generation !== failed) return Effect.void
      generation += 1
      return RcMap.invalidate(spares, endpoint)
    })
  }

  return <A, E, R>(
    connection: RpcConnection,
    first: Effect.Effect<A, E, R>,
    send: (spare: RpcConnection) => Effect.Effect<A, E, R>
  ): Effect.Effect<A, E, R> =>
    Effect.suspend(() => {
      const { endpoint, traffic } = connection
      if (traffic === undefined) return first
      const bytes = traffic.bytes()
      const clear = Effect.sync(() => clearedBytes.set(connection, bytes))
      const attempt = RcMap.get(spares, endpoint).pipe(
        Effect.flatMap((spare) => Effect.raceFirst(send(spare), spare.silence)),
        Effect.scoped,
        // The cause is an interruption if the client has closed.
        Effect.catchCause((cause): Effect.Effect<A, E, R> => {
          const failure = Cause.squash(cause)
          return failure instanceof LeaseUnknown
            ? Effect.fail(failure as E)
            : Effect.andThen(replace(endpoint), second)
        })
      )
      const second: Effect.Effect<A, E, R> = Effect.flatMap(Effect.sleep(lateMillis), () =>
        traffic.bytes() - (clearedBytes.get(connection) ?? 0) >= bytesMin ? attempt : second
      )
      // The answer must not wait for the cancellation of `first`, which is queued behind the same traffic.
      return Effect.acquireUseRelease(
        Effect.forkDetach(Effect.tap(first, clear), { startImmediately: true }),
        (fiber) => Effect.raceFirst(Fiber.join(fiber), second),
        (fiber) => Effect.sync(() => fiber.interruptUnsafe())
      )
    })
})
