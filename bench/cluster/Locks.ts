/**
 * One lock and many who want it, each again as soon as it has freed it, beside etcd and its `Mutex`.
 *
 * Each of them has a client and a lease of its own, as programs have; in a last way all are of one program.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as LocksLive from "../../src/layers/locks/LocksLive.ts"
import { Locks } from "../../src/services/locks/Locks.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import * as Callers from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import type { Measured } from "./Side.ts"
import * as Turns from "./Turns.ts"

const locksAt = (endpoint: Endpoint.Endpoint) => {
  const client = SealogClient.layer({ endpoints: [Endpoint.format(endpoint)] })
  const locks = Layer.provide(LocksLive.layer(), client)
  return Effect.map(Layer.build(Layer.fresh(locks)), (built) => Context.get(built, Locks))
}

/** Takes and frees it; fails if somebody else has it, or had it with a greater number. */
const taking = () => {
  let [inside, last] = [0, 0]
  return ({ withLock }: Locks["Service"]): Callers.Call =>
    withLock("lock", ({ fencing }) =>
      Effect.suspend(() => {
        const isWrong = inside > 0 || fencing <= last
        last = fencing
        inside += 1
        const used = isWrong ? Effect.fail({ message: "two have the lock" }) : Effect.yieldNow
        return Effect.ensuring(
          used,
          Effect.sync(() => {
            inside -= 1
          })
        )
      })
    )
}

/** Each with the locks that it is given. */
const contended = (contenders: ReadonlyArray<Locks["Service"]>, seconds: number) =>
  Effect.gen(function* () {
    const answers = new Callers.Answers()
    const take = taking()
    const from = performance.now()
    const goesOn = () => performance.now() < from + 1_000 * seconds
    const each = contenders.map((locks) =>
      Callers.run(answers, { callers: 1, call: take(locks), goesOn })
    )
    yield* Effect.all(each, { concurrency: "unbounded" })
    return answers.between(from, performance.now())
  })

const lineOf = (name: string, found: Measured, reference: number) => {
  const { errors, p50Millis, p99Millis, perSecond } = found
  const told = errors === 0 ? "" : `, ${errors} errors`
  return `  ${name}: ${perSecond.toFixed(0)}/s (${(perSecond / reference).toFixed(2)}), p50 ${p50Millis.toFixed(0)} ms, p99 ${p99Millis.toFixed(0)} ms${told}`
}

export const run = Effect.fnUntraced(function* (
  { callers, rounds, seconds, warmSeconds }: Options,
  tell: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const cluster = yield* SealogCluster.start("members over TLS")
  const leader = cluster.endpointOf(cluster.leaderName)
  const each = yield* Effect.forEach(Array.from({ length: callers }), () => locksAt(leader))
  const one = each.map(() => each[0]!)
  const turnsOf = (seconds: number): ReadonlyArray<Turns.Turn<Measured>> => [
    ...(etcd === undefined
      ? []
      : [{ name: "etcd", round: etcd.ask<Measured>({ operation: "locks", callers, seconds }) }]),
    { name: "sealog", round: contended(each, seconds) },
    { name: "sealog, contenders of one program", round: contended(one, seconds) }
  ]
  yield* Turns.take(turnsOf(warmSeconds / 2), 1)
  const found = yield* Turns.take(turnsOf(seconds), rounds)
  const sides = found.map(({ name, rounds }) => {
    const median = (field: keyof Measured) => summaryOf(rounds.map((round) => round[field])).median
    return {
      name,
      ...{ calls: median("calls"), perSecond: median("perSecond") },
      ...{ p50Millis: median("p50Millis"), p99Millis: median("p99Millis") },
      errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
    }
  })
  yield* tell(`one lock, ${callers} contenders, taken and freed`)
  for (const side of sides) yield* tell(lineOf(side.name, side, sides[0]!.perSecond))
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a lock was not taken" }
})
