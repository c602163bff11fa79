/**
 * A second connection to a node, for renewals that are late behind the client's own traffic (SPEC §23).
 *
 * It opens only if enough bytes have passed to explain the delay, and a request that needs no leader is late
 * too. So an election adds no connection. Its failures reach no caller, because the first connection still
 * carries each renewal.
 * Proof: `test/layers/client/LeasesClient.test.ts`, `MeteredLink.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as RcMap from "effect/RcMap"
import type * as Scope from "effect/Scope"
import * as Limits from "../../domain/Limits.ts"
import type { EndpointUnreachable } from "../../domain/server/api/Errors.ts"
import { LeaseUnknown } from "../../domain/store/lease/Errors.ts"
import * as Detached from "../base/runtime/Detached.ts"
import type { RpcConnection } from "../base/wire/Connection.ts"

/** A request is late after this time. After two such waits, the shortest lease has time for a handshake. */
const lateMillis = 150
/** Fewer bytes cannot make a renewal late, even on the slowest link. */
const bytesMin = 2 * lateMillis * Limits.linkBytesPerMilliMin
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
  /** A connection's byte count when its last answered request left. Those bytes delay no later renewal. */
  const clearedBytes = new WeakMap<RpcConnection, number>()
  const scope = yield* Effect.scope

  /** A failed spare is replaced once, after a pause, however many renewals have met it. */
  const replace = (endpoint: string): Effect.Effect<void> => {
    const failed = generation
    const invalidate = Effect.flatMap(Effect.sleep(retryMillis), () => {
      if (generation !== failed) return Effect.void
      generation += 1
      return RcMap.invalidate(spares, endpoint)
    })
    return Effect.flatMap(Effect.forkIn(invalidate, scope), Fiber.join)
  }

  return <A, E, R>(
    connection: RpcConnection,
    first: Effect.Effect<A, E, R>,
    send: (spare: RpcConnection) => Effect.Effect<A, E, R>
  ): Effect.Effect<A, E, R> => {
    const { endpoint, traffic } = connection
    if (traffic === undefined) return first
    const clearing = <B, F, S>(request: Effect.Effect<B, F, S>) =>
      Effect.suspend(() => {
        const bytes = traffic.bytes()
        return Effect.tap(Detached.run(request), () =>
          Effect.sync(() => clearedBytes.set(connection, bytes))
        )
      })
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
    const second: Effect.Effect<A, E, R> = Effect.gen(function* () {
      for (;;) {
        yield* Effect.sleep(lateMillis)
        if (traffic.bytes() - (clearedBytes.get(connection) ?? 0) < bytesMin) continue
        const echo = yield* Effect.timeoutOption(clearing(traffic.echo), lateMillis)
        if (echo._tag === "None") return yield* attempt
      }
    })
    return Effect.raceFirst(clearing(first), second)
  }
})
