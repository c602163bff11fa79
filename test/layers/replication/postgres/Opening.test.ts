/** An opening reads the log a page at a time, and a fault at any page leaves nothing half open (SPEC §25). */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Stream from "effect/Stream"
import { describe, expect, it } from "vitest"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import * as Note from "../../../../src/domain/replication/log/Note.ts"
import { Kv } from "../../../../src/index.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import { compactAll } from "../../../../src/services/replication/LogCompaction.ts"
import { LocalStore } from "../../../../src/services/storage/LocalStore.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { type Service, simulate } from "./SimulatedService.ts"

const keys = [..."abcdefgh"]
const pass = (seconds: number) => Effect.sleep(seconds * 1_000)

/** Leaves a log of two terms. */
function* fill(service: Service, { hasSnapshot }) {
  for (const half of [keys.slice(0, 4), keys.slice(4)]) {
    const holder = yield* service.holder()
    for (const key of half) {
      yield* holder.put(key, key)
      if (hasSnapshot && key === "a") yield* Effect.provideContext(compactAll, holder.node)
    }
    yield* holder.stop
  }
}

function* expectWhole(holder) {
  expect(yield* Effect.forEach(keys, (key) => holder.get(key))).toEqual(keys)
  yield* holder.put("new")
}

/** Shortens each page to `size` entries, and runs `before` ahead of each page and of the snapshot. */
function paged(log, size: number, before) {
  const shorten = (read) =>
    Effect.map(Effect.andThen(before, read), ({ entries, head }) => ({
      head,
      entries: entries.slice(0, size)
    }))
  return {
    ...log,
    snapshot: Effect.andThen(before, log.snapshot),
    outline: log.outline && ((after) => shorten(log.outline(after))),
    read: (options) => (options.bytesMax === 0 ? log.read(options) : shorten(log.read(options)))
  }
}

const program = ({ database, directory = undefined }, wrap, lines = new LogLines()) =>
  SharedNode.layerKv({ directory }).pipe(
    Layer.provide(Layer.effect(SharedLog, SharedLog.useSync(wrap))),
    Layer.provide([
      SharedLogMemory.layer({ database, log: "log" }),
      kek(),
      Logger.layer([lines.logger]),
      Layer.succeed(References.MinimumLogLevel, "Info")
    ])
  )

const readAll = Effect.forEach(keys, (key) => Kv.getText(key))

/** Runs `trial` once for each read of an opening, which waits at that read until `resume`. */
function atEachPage(seed: number, trial: (service: Service, stop) => Generator) {
  simulate(seed, function* (service) {
    yield* fill(service, { hasSnapshot: seed % 2 === 1 })
    const size = 3 + service.sim.numbers.below(4)
    const restore = service.backup()
    let readCount = 0
    const counting = (log) =>
      paged(
        log,
        size,
        Effect.sync(() => readCount++)
      )
    yield* Effect.provide(Effect.void, program(service, counting))
    expect(readCount).toBeGreaterThan(3)
    for (let nth = 0; nth < readCount; nth++) {
      restore()
      const [reached, resumed] = [Latch.makeUnsafe(false), Latch.makeUnsafe(false)]
      let count = 0
      const before = Effect.suspend(() =>
        count++ === nth ? Effect.andThen(reached.open, resumed.await) : Effect.void
      )
      const wrap = (log) => ({ ...paged(log, size, before), patienceMillis: 5_000 })
      yield* trial(service, { wrap, reached: reached.await, resume: resumed.open })
    }
  })
}

function* startInstance(service: Service, { reached, wrap }) {
  service.wrapLog = wrap
  const instance = yield* service.start()
  service.wrapLog = (log) => log
  yield* reached
  return instance
}

/** Returns the effect that resumes the opening, and gives the tag of its failure. */
function* startProgram(service: Service, { reached, resume, wrap }) {
  const lines = new LogLines()
  const fiber = yield* Effect.forkChild(Effect.provide(Effect.void, program(service, wrap, lines)))
  yield* reached
  return Effect.map(Effect.andThen(resume, Effect.flip(Fiber.join(fiber))), ({ _tag }) => {
    expect(lines.events).not.toContain("Halted")
    return _tag
  })
}

const seeds = Array.from({ length: seedCount({ few: 1, all: 3 }) }, (_, at) => at + 1)

describe.each(seeds)("at each page of an opening, with seed %i,", (seed) => {
  it("a kill leaves the log as it was", () =>
    atEachPage(seed, function* (service, stop) {
      const { last } = service.head
      yield* (yield* startInstance(service, stop)).kill
      expect(service.head.last).toEqual(last)
      expect(
        yield* Effect.provide(
          readAll,
          program(service, (log) => log)
        )
      ).toEqual(keys)
    }))

  it.each([
    ["waits for a short outage", 3, 1],
    ["tries again after a long outage", 8, 2]
  ])("an instance %s", (_, seconds, turnCount) =>
    atEachPage(seed, function* (service, stop) {
      const instance = yield* startInstance(service, stop)
      service.database.fallSilent()
      yield* Effect.andThen(stop.resume, pass(seconds))
      service.database.answerAgain()
      yield* expectWhole(yield* instance.serves)
      expect(instance.turnCount).toBe(turnCount)
      expect(instance.lines.events).not.toContain("Halted")
      yield* instance.stop
    })
  )

  it("a long outage fails a program with its typed error, even if the read hangs at first", () =>
    atEachPage(seed, function* (service, stop) {
      const failure = yield* startProgram(service, stop)
      service.database.fallSilent()
      yield* pass(30)
      expect(yield* failure).toBe("SharedLogUnavailable")
      service.database.answerAgain()
    }))

  it.each([
    ["takes the lead", Effect.void],
    ["trims the log", compactAll]
  ])("the opening fails if a second opener %s", (_, work) =>
    atEachPage(seed, function* (service, stop) {
      const failure = yield* startProgram(service, stop)
      const second = yield* service.holder()
      yield* Effect.provideContext(work, second.node)
      expect(yield* failure).toBe("SharedLogFenced")
      yield* expectWhole(second)
      yield* second.stop
    })
  )
})

it("a short log takes one read", () =>
  simulate(1, function* (service) {
    yield* fill(service, { hasSnapshot: true })
    let readCount = 0
    const counting = (log) => ({
      ...paged(
        log,
        1_000,
        Effect.sync(() => readCount++)
      ),
      snapshot: log.snapshot
    })
    expect(yield* Effect.provide(readAll, program(service, counting))).toEqual(keys)
    expect(readCount).toBe(1)
  }))

it("a directory continues an interrupted replay, and begins again once it is marked as damaged", () =>
  Effect.gen(function* () {
    const database = new MemoryDatabase()
    const directory = yield* TemporaryDirectory.make("opening")
    yield* Effect.provide(
      Effect.forEach(keys, (key) => Kv.put(key, key)),
      program({ database }, (log) => log)
    )
    /** Opens the log, and stops at the page after index `until`. Returns where each page began. */
    const open = Effect.fnUntraced(function* (until = Number.POSITIVE_INFINITY) {
      const starts = []
      const reached = Latch.makeUnsafe(false)
      const read = (log) => (reading) => {
        if (reading.after.index >= until) return Effect.andThen(reached.open, Effect.never)
        if (reading.bytesMax > 0) starts.push(reading.after.index)
        return log.read(reading)
      }
      const node = program({ database, directory }, (log) =>
        paged({ ...log, read: read(log) }, 3, Effect.void)
      )
      const check = Effect.map(readAll, (values) => expect(values).toEqual(keys))
      yield* Effect.raceFirst(Effect.provide(check, node), reached.await)
      return starts
    })
    expect(yield* open(6)).toEqual([0, 3])
    expect(yield* open(9)).toEqual([6])
    const mark = LocalStore.use(({ writeNote }) => writeNote(Note.damage, Buffer.from("scan")))
    yield* Effect.provide(mark, Node.storesOffline({ directory }))
    expect((yield* open()).slice(0, 3)).toEqual([9, 0, 3])
    expect(yield* open()).toEqual([])
  }).pipe(Effect.scoped, Effect.runPromise))

it("an instance serves before it saves a snapshot, and an idle restart then trims the log", () =>
  simulate(1, function* (service) {
    const value = "x".repeat(300_000)
    const snapshotIndexes = []
    service.wrapLog = (log) => ({
      ...paged(log, 2, pass(0.1)),
      saveSnapshot: (lead, snapshot) => {
        snapshotIndexes.push(snapshot.at.index)
        return Effect.delay(log.saveSnapshot(lead, snapshot), 60_000)
      }
    })
    const first = yield* service.holder()
    for (const key of keys) yield* first.put(key, value)
    yield* first.kill
    const { last } = service.head

    const second = yield* service.holder()
    expect(yield* second.get("h")).toBe(value)
    expect(service.database.read("log").snapshot).toBeUndefined()
    yield* Effect.andThen(pass(30), second.stop)
    expect(snapshotIndexes[1], "no save begins during the replay").toBeGreaterThan(last.index)
    yield* Effect.andThen(service.holder(), pass(65))
    expect(service.head.trimmed.index).toBeGreaterThanOrEqual(last.index)
  }))

it("an instance logs each step of a long opening, and stops that once it serves", () =>
  simulate(1, function* (service) {
    yield* fill(service, { hasSnapshot: true })
    service.wrapLog = (log) => ({
      ...paged(log, 3, pass(10)),
      snapshot: Effect.map(log.snapshot, (stored) => ({
        ...stored,
        bytes: Stream.tap(stored.bytes, () => pass(10))
      }))
    })
    const { index } = service.head.last
    const { lines } = yield* service.holder()
    const progress = () =>
      lines.all
        .map(({ message }) => message)
        .filter((text) => text.startsWith("still opening"))
        .join("\n")
    const text = progress()
    expect(text).toMatch(
      new RegExp(`listing .*snapshot, at 0 of 1 MiB.*replaying .* up to ${index}$`, "s")
    )
    yield* pass(30)
    expect(progress()).toBe(text)
  }))

it("an opening that reads the records of a second opener fails, and does not take the lead back", () =>
  simulate(1, function* (service) {
    yield* fill(service, { hasSnapshot: true })
    const [reached, resumed] = [Latch.makeUnsafe(false), Latch.makeUnsafe(false)]
    const wrap = (log) => ({
      ...log,
      records: Effect.andThen(Effect.all([reached.open, resumed.await]), log.records)
    })
    const failure = yield* startProgram(service, {
      wrap,
      reached: reached.await,
      resume: resumed.open
    })
    const second = yield* service.holder()
    expect(yield* failure).toBe("SharedLogFenced")
    yield* expectWhole(second)
  }))
