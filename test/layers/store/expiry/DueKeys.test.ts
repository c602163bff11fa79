/** SPEC §28: a call waits only for the expired keys that it meets, and the sweep keeps up with the rest. */
import { expect, it, vi } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { LeaderNotReady } from "../../../../src/domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../../../src/domain/server/api/FailureMeaning.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Endpoints from "../../../../src/layers/client/Endpoints.ts"
import { WriteCall } from "../../../../src/layers/client/WriteCall.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation, KvSpan } from "../../../../src/layers/library/values/KvParts.ts"
import * as OneRevision from "../../../../src/layers/library/values/OneRevision.ts"
import * as Purge from "../../../../src/layers/procedures/Purge.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Purger } from "../../../../src/services/encryption/Purger.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { answering } from "../../../support/Answering.ts"
import { founders, inTime } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"
import { day, pass, setUp } from "./ClockedCluster.ts"

const keysOf = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${prefix}${10_000 + at}`)

const putAll = Effect.fnUntraced(function* (keys: ReadonlyArray<string>, ttl?: number) {
  for (let from = 0; from < keys.length; from += 100) {
    const part = keys.slice(from, from + 100)
    yield* Kv.txn({ onSuccess: part.map((key) => KvOperation.put(key, "v", { ttl })) })
  }
})

/** The sweep needs `entryCount` entries of 100 ms for the keys `old/`, before it reaches the `tokens`. */
const afterWeekend = Effect.fnUntraced(function* (
  tokens: ReadonlyArray<string>,
  expiryKeysMax = 8,
  entryCount = 100
) {
  const scene = yield* setUp({ expiryKeysMax })
  const { cluster, holders, leader, offsets, on } = scene
  const old = keysOf("old/", entryCount * expiryKeysMax)
  yield* on(leader, Effect.all([putAll(old, day), putAll(tokens, 2 * day), putAll(["live"])]))
  cluster.network.fate = () => [50]
  for (const name of founders) offsets[name] = 3 * day
  yield* pass(1_000)
  const { counters } = Context.get(cluster.services(leader), Telemetry)
  return { ...scene, counters, hasBacklog: () => holders(old.at(-1)!).length === 3 }
})

const writeOf = (command: KvFrame.Write["command"]) => ({
  command,
  content: KvFrame.contentOf(command),
  session: undefined
})

it.effect.each(["leader", "follower"])(
  "reads and writes at a %s treat expired keys as absent, without waiting until all expired keys are deleted",
  (role) =>
    Effect.gen(function* () {
      const tokens = [..."abcdef", ...keysOf("range/", 20), ...keysOf("view/z", 20)]
      const { followers, hasBacklog, holders, leader, on } = yield* afterWeekend([
        ...tokens,
        "range/z"
      ])
      const name = role === "leader" ? leader : followers[0]
      yield* on(leader, putAll(["range/live", ...keysOf("view/a", 3)]))
      const calls = KvStore.use(({ range, together }) =>
        Effect.all({
          get: Kv.get("a"),
          stale: Kv.get("b", { stale: true }),
          delete: Kv.delete("c"),
          query: Kv.txn({ compares: [KvCompare.exists("d")] }),
          renewal: Kv.txn({
            compares: [KvCompare.exists("e")],
            onSuccess: [KvOperation.put("e", "v", { ttl: day })]
          }),
          frame: together!.writeAll([writeOf({ _tag: "Delete", key: text("f") })]),
          page: range({ span: KvSpan.prefix("range/"), limit: 1 }),
          view: OneRevision.read((options) => range({ ...options, limit: 2 }), {
            span: KvSpan.prefix("view/")
          })
        })
      )
      expect(yield* on(name, calls)).toMatchObject({
        get: undefined,
        stale: undefined,
        delete: { deleted: false },
        query: { succeeded: false },
        renewal: { succeeded: false },
        frame: [expect.any(Uint8Array)],
        page: { entries: [{ key: text("range/live") }] },
        view: { entries: { length: 3 } }
      })
      expect(tokens.filter((key) => holders(key).includes(name))).toEqual([])
      expect([hasBacklog(), holders("range/z").length]).toEqual([true, 3])
    })
)

it.effect(
  "thousands of expired keys that concurrent gets and a range read encounter are deleted in fewer than ten log entries",
  () =>
    Effect.gen(function* () {
      const { cluster, followers, leader, offsets, on } = yield* setUp()
      const keys = keysOf("get/", 200)
      yield* on(leader, putAll([...keys, ...keysOf("range/", 2_100)], day))
      yield* pass(1_000)
      for (const name of founders) offsets[name] = 3 * day
      const before = cluster.applier(leader).position.index
      const gets = Effect.forEach(keys, (key) => Kv.get(key), { concurrency: "unbounded" })
      const page = KvStore.use(({ range }) => range({ span: KvSpan.prefix("range/"), limit: 1 }))
      const [values, { entries }] = yield* on(followers[0], Effect.all([gets, page]))
      expect([values.filter(Boolean), entries]).toEqual([[], []])
      expect(cluster.applier(leader).position.index - before).toBeLessThan(10)
    })
)

it.effect(
  "concurrent range reads of one prefix scan its expired rows only once, even if the first read times out",
  () =>
    Effect.gen(function* () {
      const keys = keysOf("range/", 2_100)
      const { cluster, followers, on } = yield* afterWeekend(keys)
      const { reader } = Context.get(cluster.services(followers[0]), StateStore)
      const { mock } = vi.spyOn(reader, "range")
      const page = KvStore.use(({ range }) => range({ span: KvSpan.prefix("range/"), limit: 1 }))
      const others = Effect.replicateEffect(page, 20, { concurrency: "unbounded" })
      const calls = Effect.all([Effect.timeoutOption(page, 400), others], { concurrency: 2 })
      const [first, pages] = yield* on(followers[0], calls)
      expect([first._tag, pages.flatMap(({ entries }) => entries)]).toEqual(["None", []])
      const rows = mock.results.flatMap(({ value }, at) =>
        mock.calls[at]![0] === "kv" ? value : []
      )
      expect(rows.length).toBeGreaterThan(1_000)
      expect(rows.length).toBeLessThan(2 * keys.length)
    })
)

it.effect(
  "a range read that waits for its expired keys to be deleted does not delay a range read of other keys",
  () =>
    Effect.gen(function* () {
      const { leader, on } = yield* afterWeekend(keysOf("range/", 1_100))
      const pageOf = (prefix: string) =>
        Effect.as(
          KvStore.use(({ range }) => range({ span: KvSpan.prefix(prefix), limit: 9 })),
          prefix
        )
      expect(
        yield* on(leader, Effect.raceFirst(pageOf("range/"), Effect.delay(pageOf("live"), 200)))
      ).toBe("live")
    })
)

it.effect.each(["leader", "follower"])(
  "a batch of calls at a %s defers only the calls for an expired key that is not yet deleted, and keeps their order",
  (role) =>
    Effect.gen(function* () {
      const { followers, leader, on } = yield* afterWeekend(["a", "b"])
      const name = role === "leader" ? leader : followers[0]
      const { getAll, writeAll } = (yield* on(name, KvStore)).together!
      const put = (key: string) => writeOf({ _tag: "Put", key: text(key), value: text("new") })
      const writes = [writeOf({ _tag: "Delete", key: text("a") }), put("a"), put("other")]
      const [waiting, done] = [{ isUnderWay: true }, expect.any(Uint8Array)]
      expect(yield* inTime(writeAll(writes))).toMatchObject([waiting, waiting, done])
      expect(yield* inTime(writeAll(writes.slice(0, 2)))).toEqual([done, done])
      expect(yield* on(name, Kv.getText("a"))).toBe("new")

      const answers = yield* inTime(getAll([text("b"), text("live")], {}))
      expect(answers).toMatchObject([waiting, done])
      const refusal = answers[0] as KvFrame.CallFailure
      expect([FailureMeaning.isTemporary(refusal), Endpoints.isNodeFailure(refusal)]).toEqual([
        true,
        false
      ])
      yield* pass(300)
      expect(yield* inTime(getAll([text("b")], {}))).toEqual([done])
    })
)

it.effect(
  "a leader that is cut off does not ask for a repeat of a write that met an expired key",
  () =>
    Effect.gen(function* () {
      const { cluster, leader, on } = yield* afterWeekend(["a"])
      const { writeAll } = (yield* on(leader, KvStore)).together!
      cluster.network.fate = () => []
      const [answer] = yield* inTime(writeAll([writeOf({ _tag: "Delete", key: text("a") })]))
      expect(Endpoints.isNodeFailure(answer as KvFrame.CallFailure)).toBe(true)
    })
)

it.effect(
  "a purge waits only for the deletion of the keys that had already expired when it began",
  () =>
    Effect.gen(function* () {
      const { cluster, holders, leader, on } = yield* afterWeekend(["token"], 8, 40)
      const later = keysOf("later/", 800)
      const begin = (dueMillis: number) =>
        inTime(
          cluster.on(
            leader,
            Purger.use((purger) => purger.begin(0, dueMillis))
          )
        )
      let status = yield* begin(Number.MAX_SAFE_INTEGER)
      expect(status).toEqual({ backlog: expect.anything() })
      yield* on(leader, putAll(later, 1_000))
      while (status.backlog !== undefined) status = yield* begin(status.backlog.dueMillis)
      expect([status.purge?.stage, holders("token"), holders(later.at(-1)!).length]).toEqual([
        "results",
        [],
        3
      ])
    })
)

it.effect(
  "a purge that waits for expired keys to be deleted keeps its first cut-off time, and fails if the deletion makes no progress",
  () =>
    Effect.gen(function* () {
      const times: Array<number> = []
      const begin = ({ dueMillis }: { dueMillis: number }) =>
        Effect.sync(() => ({
          backlog: { dueMillis: Math.min(dueMillis, times.push(dueMillis)), expiredCount: 7 }
        }))
      const client = answering(
        { PurgeBegin: begin, EncryptionStatus: Effect.succeed({}) },
        { deadlineMillis: 0 }
      )
      const purge = Stream.runDrain(Purge.make(client, {}))
      const [failure] = yield* Effect.all([Effect.flip(purge), TestClock.adjust("3 minutes")], {
        concurrency: 2
      })
      expect([failure, new Set(times.slice(1))]).toMatchObject([{ expiry: "sweep" }, new Set([1])])
    })
)

it.each([
  [{ isUnderWay: true }, 0, 30],
  [{ clocks: "n1: no answer" }, 30_000, 5]
])(
  "if a write is refused because an expired key is not deleted yet, the client retries a limited number of times, depending on the refusal: %j",
  (fields, deadlineMillis, attemptCount) => {
    const refusal = new LeaderNotReady({ awaits: "noop", expiry: "sweep", ...fields })
    const call = new WriteCall({ _tag: "Delete", key: text("a") }, undefined, 0, () => {})
    const options = { deadlineMillis, isPatient: deadlineMillis > 0, pauseMillis: 100 }
    do call.attemptCount += 1
    while (call.after(refusal, { ...options, now: 100 * call.attemptCount }) === "again")
    expect(call.attemptCount).toBe(attemptCount)
  }
)

it.effect.each([4, 40])(
  "the deletion of expired keys keeps up with a client that constantly writes %i expiring keys per log entry",
  (count) =>
    Effect.gen(function* () {
      const { at, counters, leader } = yield* afterWeekend([], 8, 1)
      let round = 0
      const write = Effect.suspend(() => putAll(keysOf(`new/${round++}/`, count), 1_000))
      yield* Effect.forkScoped(at(leader, Effect.forever(write)))
      yield* pass(12_000)
      expect(round).toBeGreaterThan(50)
      expect(counters.oldestDueMillis).toBeLessThan(2_000)
      expect(counters.expiredKeys).toBeGreaterThan(0.7 * round * count)
    })
)

it.effect.each([
  { keysPerSecond: 0, fault: undefined },
  { keysPerSecond: 4, fault: "behind" }
])(
  "a long backlog of expired keys is reported as a fault only if their deletion is not catching up: %j",
  ({ fault, keysPerSecond }) =>
    Effect.gen(function* () {
      const { cluster, counters, faultOf, hasBacklog, leader, on } = yield* afterWeekend([], 1, 900)
      const nowMillis = 103 * day + (yield* Clock.currentTimeMillis)
      const puts = keysOf("new/", 330 * keysPerSecond).map((key, at) =>
        Kv.put(key, "v", { expiresAt: nowMillis + 250 * at })
      )
      yield* on(leader, Effect.all(puts, { concurrency: "unbounded" }))
      cluster.network.fate = () => [200]
      for (let round = 0; round < 9; round++) {
        expect(faultOf(leader)).toBeUndefined()
        yield* TestClock.adjust(35_000)
      }
      expect([faultOf(leader), hasBacklog()]).toEqual([fault, true])
      expect(counters.oldestDueMillis).toBeGreaterThan(2 * day + 300_000)
    })
)

it.effect.each(["leader", "follower"])(
  "a reverse range read at a %s waits only for the deletion of the expired keys that it passes",
  (role) =>
    Effect.gen(function* () {
      const { followers, hasBacklog, holders, leader, on } = yield* afterWeekend([
        "range/a",
        ...keysOf("range/z", 40)
      ])
      yield* on(leader, putAll(["range/l1", "range/l2", "range/l3"]))
      const read = Kv.page({ prefix: "range/", limit: 2, reverse: true })
      const { entries } = yield* on(role === "leader" ? leader : followers[0], read)
      expect(entries.map(({ key }) => key)).toEqual(["range/l3", "range/l2"])
      expect([hasBacklog(), holders("range/a").length]).toEqual([true, 3])
    })
)
