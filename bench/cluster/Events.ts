/**
 * Measures how soon a watcher receives the event of a put at 1,000 puts per second, and compares with etcd.
 *
 * The event and the put's answer travel separately, so the event may arrive first. Its latency is measured
 * both from the start of the put and from the answer. The second figure can be negative.
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import { Watch } from "../../src/services/store/Watch.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import { below, valueBytes } from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as Turns from "./Turns.ts"

const perSecond = 1_000
const prefix = "event/"

/** For each put: when it was sent, answered and seen by the watcher, in milliseconds on one clock. */
interface Timings {
  readonly askedAt: ReadonlyArray<number>
  readonly answeredAt: ReadonlyArray<number>
  readonly toldAt: ReadonlyArray<number>
  readonly errors: number
}

/** Starts a watch that records arrival times in `toldAt`. Returns an effect that waits for all the events. */
const startWatch = Effect.fnUntraced(function* (watch: Watch["Service"], toldAt: Array<number>) {
  const span = { _tag: "Prefix", prefix: Buffer.from(prefix) } as const
  const hasStarted = yield* Deferred.make<void>()
  let remaining = toldAt.length
  const all = watch.changes({ span, marks: true }).pipe(
    Stream.takeUntil(({ changes }) => {
      for (const { key } of changes) {
        toldAt[Number(Buffer.from(key).toString().slice(prefix.length))] = performance.now()
        remaining -= 1
      }
      return remaining === 0
    }),
    Stream.runForEach(() => Deferred.succeed(hasStarted, undefined))
  )
  const watcher = yield* Effect.forkScoped(all)
  yield* Deferred.await(hasStarted)
  return Fiber.join(watcher)
})

const zeros = (count: number) => new Array<number>(count).fill(0)

/** Sends puts at a fixed rate, without waiting for the answers to earlier puts. */
const runRound = Effect.fnUntraced(function* (
  { put }: KvStore["Service"],
  watch: Watch["Service"],
  seconds: number
) {
  const count = Math.ceil(seconds * perSecond)
  const [askedAt, answeredAt, toldAt] = [zeros(count), zeros(count), zeros(count)]
  const allEvents = yield* startWatch(watch, toldAt)
  const value = Buffer.alloc(valueBytes, 0x5a)
  const putAt = (at: number) =>
    Effect.suspend(() => {
      askedAt[at] = performance.now()
      return Effect.map(put(Buffer.from(`${prefix}${at}`), value), () => {
        answeredAt[at] = performance.now()
      })
    })
  const from = performance.now()
  const answers: Array<Effect.Effect<void, Effect.Error<ReturnType<typeof put>>>> = []
  while (answers.length < count) {
    const due = 1 + Math.floor(((performance.now() - from) / 1_000) * perSecond)
    while (answers.length < Math.min(due, count)) {
      answers.push(Fiber.join(yield* Effect.forkScoped(putAt(answers.length))))
    }
    yield* Effect.sleep(1)
  }
  yield* Effect.all(answers, { discard: true })
  yield* allEvents
  const timings: Timings = { askedAt, answeredAt, toldAt, errors: 0 }
  return timings
}, Effect.scoped)

const spread = (from: ReadonlyArray<number>, until: ReadonlyArray<number>) => {
  const millis = until.map((at, place) => at - from[place]!).sort((a, b) => a - b)
  return { p50Millis: below(millis, 0.5), p99Millis: below(millis, 0.99) }
}
type Spread = ReturnType<typeof spread>

const mediansOf = (spreads: ReadonlyArray<Spread>): Spread => ({
  p50Millis: summaryOf(spreads.map(({ p50Millis }) => p50Millis)).median,
  p99Millis: summaryOf(spreads.map(({ p99Millis }) => p99Millis)).median
})

const sideOf = (name: string, rounds: ReadonlyArray<Timings>) => ({
  name,
  putToAnswer: mediansOf(rounds.map((round) => spread(round.askedAt, round.answeredAt))),
  putToEvent: mediansOf(rounds.map((round) => spread(round.askedAt, round.toldAt))),
  answerToEvent: mediansOf(rounds.map((round) => spread(round.answeredAt, round.toldAt))),
  errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
})

const format = ({ p50Millis, p99Millis }: Spread) =>
  `${p50Millis.toFixed(2)} ms, p99 ${p99Millis.toFixed(2)} ms`

export const run = Effect.fnUntraced(function* (
  { rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const cluster = yield* SealogCluster.start("members over TLS")
  const leader = cluster.endpointOf(cluster.leaderName)
  const watch = Context.get(yield* SealogCluster.clientAt(leader), Watch)
  const turnsOf = (seconds: number) => {
    const request = { operation: "events", seconds, perSecond, valueBytes }
    const sealog = { name: "sealog", round: runRound(cluster.store, watch, seconds) }
    return etcd === undefined
      ? [sealog]
      : [{ name: "etcd", round: etcd.ask<Timings>(request) }, sealog]
  }
  yield* Turns.take(turnsOf(warmSeconds / 2), 1)
  const results = yield* Turns.take(turnsOf(seconds), rounds)
  const sides = results.map(({ name, rounds }) => sideOf(name, rounds))
  yield* say(`${perSecond} puts a second, with a watcher`)
  for (const { answerToEvent, name, putToAnswer, putToEvent } of sides) {
    yield* say(
      `  ${name}: from the put to its answer ${format(putToAnswer)}; to the event ${format(putToEvent)}; from answer to event ${format(answerToEvent)}`
    )
  }
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a put was not answered" }
})
