/** Each test holds one phase of a write on a cluster of three, and reads where the time was counted. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Tracer from "effect/Tracer"
import * as TestClock from "effect/testing/TestClock"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import type { NodeSettings } from "../../../src/services/node/NodeConfig.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { settled, start } from "../../support/Fibers.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { Gate } from "../../support/GatedLog.ts"
import { LogLines } from "../../support/LogLines.ts"
import { put, text } from "../../support/NodeCalls.ts"
import { swap } from "../../support/SwappedLayers.ts"
import { TestCluster } from "../../support/TestCluster.ts"

const names = ["n1", "n2", "n3"]
const noTime = { queueMillis: 0, syncMillis: 0, commitMillis: 0, applyMillis: 0, answerMillis: 0 }
const applied = { ...noTime, outcome: "Applied", lastPhase: "answer" }

const pass = (millis: number) =>
  Effect.andThen(settled, Effect.andThen(TestClock.adjust(millis), settled))

/** The test clock, plus time that passes while the thread is held. */
const holdableClock = Effect.map(Clock.Clock, (testClock) => {
  let heldNanos = 0n
  const clock: Clock.Clock = Object.assign(Object.create(testClock), {
    monotonicTimeNanosUnsafe: () => testClock.monotonicTimeNanosUnsafe() + heldNanos
  })
  const holdThread = (millis: number) => {
    heldNanos += BigInt(millis) * 1_000_000n
  }
  return { clock, holdThread }
})

/** A cluster with gates before each log and each state. No election interrupts a held phase. */
const makeCluster = Effect.fnUntraced(function* (settings: Partial<NodeSettings> = {}) {
  const lines = new LogLines()
  const gates = new Map(names.map((name) => [name, { log: new Gate(), state: new Gate() }]))
  const swaps = (name: string) => [
    swap(RaftLogStore, (store) => ({
      ...store,
      persist: (write) => Effect.andThen(gates.get(name)!.log.pass, store.persist(write))
    })),
    swap(StateStore, (store) => ({
      ...store,
      room: Effect.andThen(gates.get(name)!.state.pass, store.room)
    }))
  ]
  const cluster = new TestCluster({
    founders: names,
    loggers: [lines.logger],
    settings: { electionTicks: 50, ...settings },
    swaps
  })
  const openAll = () => {
    for (const { log, state } of gates.values()) for (const gate of [log, state]) gate.open()
  }
  yield* Effect.addFinalizer(() =>
    Effect.andThen(
      Effect.sync(openAll),
      Effect.forEach(names, (name) => cluster.stop(name))
    )
  )
  const { clock, holdThread } = yield* holdableClock
  yield* inTime(Effect.provideService(cluster.startAll(), Clock.Clock, clock))
  yield* until(() => cluster.readyLeader() !== undefined)
  const leader = cluster.readyLeader()!
  const { log, state } = gates.get(leader)!
  const followers = names.filter((name) => name !== leader).map((name) => gates.get(name)!.log)
  const hold = {
    sync: () => log.close(),
    commit: () => {
      for (const gate of followers) gate.close()
    },
    apply: () => state.close()
  }
  const write = cluster.on(leader, put("secret-key", "secret-value"))
  const release = Effect.andThen(Effect.sync(openAll), settled)
  /** Runs a write whose sync takes this long. */
  const syncing = Effect.fnUntraced(function* <A, E>(millis: number, call: Effect.Effect<A, E>) {
    hold.sync()
    const fiber = yield* start(call)
    yield* pass(millis)
    yield* release
    return yield* Fiber.join(fiber)
  })
  const events = () => lines.of("RequestSlow")
  return { cluster, events, hold, holdThread, leader, log, release, syncing, write }
})

describe("the RequestSlow event of a slow write", () => {
  it.effect.each(["sync", "commit", "apply"] as const)(
    "reports a delay in the %s phase as the duration of that phase",
    (phase) =>
      Effect.gen(function* () {
        const { events, hold, release, write } = yield* makeCluster()
        hold[phase]()
        const fiber = yield* start(write)
        yield* pass(700)
        yield* release
        yield* Fiber.join(fiber)
        expect(events()).toMatchObject([
          { ...applied, totalMillis: 700, [`${phase}Millis`]: 700, unreportedCount: 0 }
        ])
      })
  )

  it.effect("counts the wait for a busy engine as queue time", () =>
    Effect.gen(function* () {
      const { cluster, events, leader, release, write } = yield* makeCluster()
      const gate = new Gate()
      gate.close()
      yield* start(cluster.engine(leader).betweenRounds(gate.pass))
      yield* until(() => gate.waitingCount > 0)
      yield* start(write)
      yield* pass(700)
      gate.open()
      yield* release
      expect(events()).toMatchObject([{ ...applied, totalMillis: 700, queueMillis: 700 }])
    })
  )

  it.effect("counts the time for which a caller blocks the thread as `answerMillis`", () =>
    Effect.gen(function* () {
      const { events, holdThread, write } = yield* makeCluster()
      yield* start(Effect.map(write, () => holdThread(700)))
      yield* settled
      expect(events()).toMatchObject([{ ...applied, totalMillis: 700, answerMillis: 700 }])
    })
  )

  it.effect(
    "counts the delay as `syncMillis` if the followers store the entry before the leader's disk does",
    () =>
      Effect.gen(function* () {
        const { cluster, events, hold, leader, release, write } = yield* makeCluster()
        const index = cluster.engine(leader).status().lastIndex + 1
        hold.sync()
        yield* start(write)
        yield* pass(700)
        const holders = names.filter((name) => cluster.disk(name).entries.has(index as never))
        expect(holders).toEqual(names.filter((name) => name !== leader))
        yield* release
        expect(events()).toMatchObject([{ ...applied, totalMillis: 700, syncMillis: 700 }])
      })
  )

  it.effect(
    "counts as `commitMillis` only the wait for the followers that remains after the leader's disk sync",
    () =>
      Effect.gen(function* () {
        const { events, hold, log, release, write } = yield* makeCluster()
        hold.sync()
        hold.commit()
        yield* start(write)
        yield* pass(300)
        log.open()
        yield* pass(400)
        yield* release
        expect(events()).toMatchObject([
          { ...applied, totalMillis: 700, syncMillis: 300, commitMillis: 400 }
        ])
      })
  )

  it.effect("is logged only if the write takes longer than `slowRequestMillis`", () =>
    Effect.gen(function* () {
      const { events, syncing, write } = yield* makeCluster({ slowRequestMillis: 900 })
      yield* syncing(900, write)
      expect(events()).toEqual([])
      yield* syncing(901, write)
      expect(events()).toMatchObject([{ totalMillis: 901 }])
    })
  )

  it.effect(
    "is logged at most once in ten seconds, with the number of slow writes that were not logged",
    () =>
      Effect.gen(function* () {
        const { events, syncing, write } = yield* makeCluster()
        for (let count = 0; count < 11; count++) yield* syncing(1_000, write)
        expect(events()).toMatchObject([{ unreportedCount: 0 }, { unreportedCount: 9 }])
      })
  )

  it.effect.each(["sync", "commit", "apply"] as const)(
    "is logged once if the write times out, and names %s as its last phase",
    (phase) =>
      Effect.gen(function* () {
        const { spans, traced } = recording()
        const { events, hold, release, write } = yield* makeCluster({
          proposalTimeoutMillis: 2_000
        })
        hold[phase]()
        const fiber = yield* start(Effect.flip(traced(write)))
        yield* pass(2_000)
        expect((yield* Fiber.join(fiber))._tag).toBe("ProposalTimedOut")
        yield* release
        const figures = { ...noTime, totalMillis: 2_000, [`${phase}Millis`]: 2_000 }
        expect(events()).toMatchObject([{ ...figures, outcome: "Abandoned", lastPhase: phase }])
        expect(spans()).toMatchObject([{ status: { exit: { _tag: "Failure" } } }])
      })
  )

  it.effect("names the error and the last phase reached if the write fails", () =>
    Effect.gen(function* () {
      const { cluster, events, leader, syncing, write } = yield* makeCluster()
      cluster.disk(leader).nextLogFault = new Error("EIO")
      yield* syncing(700, Effect.flip(write))
      expect(events()).toMatchObject([
        { ...noTime, totalMillis: 700, syncMillis: 700, outcome: "NodeStopped", lastPhase: "sync" }
      ])
    })
  )
})

function recording() {
  const all: Array<Tracer.NativeSpan> = []
  const tracer = Tracer.make({
    span: (options) => {
      all.push(new Tracer.NativeSpan(options))
      return all.at(-1)!
    }
  })
  const spans = () => all.filter(({ name }) => name === "RequestSlow")
  const figures = () => spans().map(({ attributes }) => Object.fromEntries(attributes))
  const traced = <A, E>(call: Effect.Effect<A, E>) => Effect.withTracer(call, tracer)
  return { figures, spans, traced }
}

describe("the tracing span of a slow write", () => {
  it.effect(
    "is a child of the request's span, and has only the timings and outcome of the RequestSlow event as attributes",
    () =>
      Effect.gen(function* () {
        const { figures, spans, traced } = recording()
        const { events, syncing, write } = yield* makeCluster()
        yield* traced(write)
        const startTime = yield* Clock.currentTimeNanos
        yield* syncing(700, traced(Effect.withSpan(write, "request")))
        const expected = { ...applied, totalMillis: 700, syncMillis: 700 }
        expect(figures()).toEqual([expected])
        const labels = { event: "RequestSlow", node: expect.any(String), group: 0 }
        expect(events()).toEqual([{ ...expected, ...labels, unreportedCount: 0 }])
        const [span] = spans()
        expect(Option.getOrThrow(span!.parent)).toMatchObject({ name: "request" })
        const endTime = startTime + 700_000_000n
        expect(span!.status).toMatchObject({ startTime, endTime, exit: { _tag: "Success" } })
      })
  )

  it.effect(
    "reports the queue time of its own request, and is not recorded for a fast request in the same batch",
    () =>
      Effect.gen(function* () {
        const { figures, traced } = recording()
        const { hold, release, write } = yield* makeCluster()
        hold.sync()
        // The last three share a batch.
        for (const millis of [100, 200, 500, 100]) {
          yield* start(traced(write))
          yield* pass(millis)
        }
        yield* release
        expect(figures()).toEqual([
          { ...applied, totalMillis: 900, syncMillis: 900 },
          { ...applied, totalMillis: 800, queueMillis: 800 },
          { ...applied, totalMillis: 600, queueMillis: 600 }
        ])
      })
  )

  it.effect(
    "names `queue` as the last phase if the caller is interrupted before the write joins a batch",
    () =>
      Effect.gen(function* () {
        const { figures, traced } = recording()
        const { hold, write } = yield* makeCluster()
        hold.sync()
        yield* start(write)
        yield* settled
        const fiber = yield* start(traced(write))
        yield* pass(700)
        yield* Fiber.interrupt(fiber)
        expect(figures()).toEqual([
          {
            ...noTime,
            totalMillis: 700,
            queueMillis: 700,
            outcome: "Abandoned",
            lastPhase: "queue"
          }
        ])
      })
  )

  it.effect("is recorded only once for all writes of one `proposeAll`", () =>
    Effect.gen(function* () {
      const { figures, traced } = recording()
      const { cluster, leader, syncing } = yield* makeCluster()
      const { proposeAll } = Context.get(cluster.services(leader), Coordinator)
      const write = {
        content: Command.encode({ _tag: "Delete", key: text("a") }),
        session: undefined
      }
      yield* syncing(700, traced(proposeAll([write, write, write])))
      expect(figures()).toEqual([{ ...applied, totalMillis: 700, syncMillis: 700 }])
    })
  )

  it.effect("does not halt the node if the tracer throws", () =>
    Effect.gen(function* () {
      const { cluster, events, leader, syncing, write } = yield* makeCluster()
      const span = () => {
        throw new Error("broken tracer")
      }
      yield* syncing(700, Effect.withTracer(write, Tracer.make({ span })))
      expect(events()).toHaveLength(1)
      expect(cluster.engine(leader).halted()).toBeUndefined()
    })
  )
})
