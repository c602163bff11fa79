/**
 * Measures many contenders for one lock, and compares with etcd's `Mutex`. Each contender requests the lock
 * again as soon as it has released it.
 *
 * Each contender has its own client and lease, like a separate program. In the last variant they share one.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as LocksLive from "../../src/layers/library/locks/LocksLive.ts"
import { Locks } from "../../src/services/library/Locks.ts"
import * as Callers from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import { type Measured, summarise } from "./Side.ts"
import * as Turns from "./Turns.ts"

const locksAt = (endpoint: Endpoint.Endpoint) => {
  const client = SealogClient.layer({ endpoints: [Endpoint.format(endpoint)] })
  const locks = Layer.provide(LocksLive.layer(), client)
  return Effect.map(Layer.build(Layer.fresh(locks)), (context) => Context.get(context, Locks))
}

/** Takes and releases the lock. Fails if the lock has another holder or the fencing number did not grow. */
const makeTake = () => {
  let [holderCount, lastFencing] = [0, 0]
  return ({ withLock }: Locks["Service"]): Callers.Call =>
    withLock("lock", ({ fencing }) =>
      Effect.suspend(() => {
        const isWrong = holderCount > 0 || fencing <= lastFencing
        lastFencing = fencing
        holderCount += 1
        const criticalSection = isWrong
          ? Effect.fail({ message: "two contenders hold the lock" })
          : Effect.yieldNow
        return Effect.ensuring(
          criticalSection,
          Effect.sync(() => {
            holderCount -= 1
          })
        )
      })
    )
}

/** Runs one caller per element of `contenders`, each through that `Locks` service. */
const contend = (contenders: ReadonlyArray<Locks["Service"]>, seconds: number) =>
  Effect.suspend(() =>
    Callers.runFor(seconds, { callers: contenders.length, call: contenders.map(makeTake()) })
  )

const lineOf = (name: string, result: Measured, reference: number) => {
  const { errors, p50Millis, p99Millis, perSecond } = result
  const errorNote = errors === 0 ? "" : `, ${errors} errors`
  return `  ${name}: ${perSecond.toFixed(0)}/s (${(perSecond / reference).toFixed(2)}), p50 ${p50Millis.toFixed(0)} ms, p99 ${p99Millis.toFixed(0)} ms${errorNote}`
}

export const run = Effect.fnUntraced(function* (
  { callers, rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const cluster = yield* SealogCluster.start("members over TLS")
  const leader = cluster.endpointOf(cluster.leaderName)
  const separateLocks = yield* Effect.forEach(Array.from({ length: callers }), () =>
    locksAt(leader)
  )
  const sharedLocks = separateLocks.map(() => separateLocks[0]!)
  const turnsOf = (seconds: number): ReadonlyArray<Turns.Turn<Measured>> => [
    ...(etcd === undefined
      ? []
      : [{ name: "etcd", round: etcd.ask<Measured>({ operation: "locks", callers, seconds }) }]),
    { name: "sealog", round: contend(separateLocks, seconds) },
    { name: "sealog, contenders of one program", round: contend(sharedLocks, seconds) }
  ]
  yield* Turns.take(turnsOf(warmSeconds / 2), 1)
  const results = yield* Turns.take(turnsOf(seconds), rounds)
  const sides = results.map(({ name, rounds }) => ({ name, ...summarise(rounds) }))
  yield* say(`one lock, ${callers} contenders, taken and freed`)
  for (const side of sides) yield* say(lineOf(side.name, side, sides[0]!.perSecond))
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a lock was not taken" }
})
