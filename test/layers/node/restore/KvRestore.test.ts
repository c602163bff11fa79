/** `restoreKeys`, as a program calls it on an embedded node. `KvRestoreModel.test.ts` adds other writers. */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import { LeaderLost, NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { none } from "../../../../src/domain/replication/snapshot/KeyDifference.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import {
  KekProvider,
  type KeyDifference,
  Kv,
  KvStore,
  type RestoreKeysOptions,
  restoreKeys,
  runProcedure
} from "../../../../src/index.ts"
import { backedUpStore, type Store, textOf } from "../../../support/BackedUpStore.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text } from "../../../support/NodeCalls.ts"
import { nameOf, stopAt } from "../../procedures/Program.ts"

const all = { all: true }
const on = (store: Store) => Effect.provideService(KvStore, store)
const linesOf = (differences: ReadonlyArray<KeyDifference>) =>
  differences.map(({ key, revision, state }) => `${state} ${revision ?? "-"} ${textOf(key)}`)
const tagOf = ({ outcome }: { readonly outcome: Result.Result<unknown, { _tag: string }> }) =>
  Result.isFailure(outcome) ? outcome.failure._tag : "done"

/** A backup of `count` keys, which were deleted afterwards. */
const emptied = Effect.fnUntraced(function* (count: number, valueBytes = 1) {
  const node = yield* backedUpStore()
  const value = Buffer.alloc(valueBytes, "v")
  const keys = Array.from({ length: count }, (_, at) => text(`k/${1_000 + at}`))
  yield* Effect.forEach(keys, (key) => node.store.put(key, value), { concurrency: 50 })
  const from = yield* node.save
  yield* on(node.store)(Kv.deleteRange(all))
  return { ...node, from, keyCount: Effect.map(node.page, ({ entries }) => entries.length) }
})

it.live("deadlines are kept, and leased or expired keys are skipped even with `overwrite`", () =>
  Effect.gen(function* () {
    const { leases, page, restore, save, store } = yield* backedUpStore()
    const nowMillis = yield* Clock.currentTimeMillis
    const [soon, late] = [nowMillis + 3_600_000, nowMillis + 7_200_000]
    const lease = "31".repeat(16) as LeaseId
    yield* leases.grant({ leaseId: lease, ttlMillis: 3_600_000 })
    const put = (key: string, options = {}) => on(store)(Kv.put(key, "v", options))
    yield* Effect.all([put("due", { expiresAt: soon }), put("gone", { expiresAt: late })])
    yield* Effect.all([put("held"), put("lock", { lease }), put("renewed", { expiresAt: late })])
    const from = yield* save
    yield* on(store)(Kv.deleteRange(all))
    yield* Effect.all([put("due"), put("held", { lease }), put("renewed", { expiresAt: late + 1 })])
    const later = Effect.provideServiceEffect(
      Clock.Clock,
      Effect.clockWith((clock) =>
        Effect.succeed(Object.create(clock, { currentTimeMillis: { value: Effect.succeed(soon) } }))
      )
    )
    const dry = yield* later(restore({ from, keys: all, dryRun: true, overwrite: true }))
    expect(linesOf(dry.differences)).toEqual([
      "expired 7 due",
      "missing - gone",
      "leased 8 held",
      "leased - lock",
      "changed 9 renewed"
    ])
    const { outcome } = yield* later(restore({ from, keys: all, overwrite: true }))
    const counts = { ...none, restored: 1, replaced: 1, expired: 1, leased: 2 }
    expect(Result.getOrThrow(outcome)).toEqual(counts)
    const { entries, revision } = yield* page
    expect(revision).toBe(10)
    expect(entries.map((entry) => [textOf(entry.key), entry.expiresAt, entry.lease])).toEqual([
      ["due", undefined, null],
      ["gone", late, null],
      ["held", undefined, lease],
      ["renewed", late, null]
    ])
  })
)

it.live("writing needs a key, bounds that are not empty, or `all`", () =>
  Effect.gen(function* () {
    const { from, keyCount, restore } = yield* emptied(12)
    const run = (keys: unknown, more = {}) => restore({ from, keys, ...more } as RestoreKeysOptions)
    const unnamed = [undefined, {}, { prefix: "" }, { prefix: "", from: "k" }]
    for (const keys of [...unnamed, { prefix: undefined, until: "l" }])
      expect(tagOf(yield* run(keys))).toBe("KeysNotSelected")
    expect(tagOf(yield* run({ key: "" }))).toBe("KeyEmpty")
    for (const dryRun of [true, false])
      expect(tagOf(yield* run({ key: "k/100" }, { dryRun }))).toBe("KeysNotInSnapshot")
    for (const [keys, more] of [
      [all, { isDryRun: true }],
      [all, { dryRun: "true" }],
      [all, { prefix: "k/1001" }],
      [{ ...all, end: "k/1001" }],
      [{ key: "k/1000", prefix: "k/" }]
    ])
      expect(String(yield* Effect.exit(run(keys, more)))).toContain("nothing was changed")
    expect((yield* run({}, { dryRun: true })).differences).toHaveLength(12)
    expect(yield* keyCount).toBe(0)
    const { differences } = yield* run({ prefix: "k/100", from: "k/1008", until: "k/101" })
    expect(linesOf(differences)).toEqual(["restored 14 k/1008", "restored 14 k/1009"])
    // A longer buffer would carry the neighbouring values.
    expect(differences[0]!.key.buffer.byteLength).toBe(6)
  })
)

it.live("a bad file writes nothing, and a stream that breaks says how far the restore came", () =>
  Effect.gen(function* () {
    const { from, keyCount, restore } = yield* emptied(1_500, 600)
    const bytes = readFileSync(from)
    const [cut, altered] = [bytes.subarray(0, -1), Buffer.from(bytes)]
    altered[altered.length - 1_000]! ^= 1
    for (const content of [cut, altered]) {
      writeFileSync(`${from}-bad`, content)
      expect(tagOf(yield* restore({ from: `${from}-bad`, keys: all }))).toBe("SnapshotCorrupted")
    }
    const onePage = yield* restore({ from: Stream.make(cut), keys: { until: "k/2024" } })
    expect([tagOf(onePage), yield* keyCount]).toEqual(["SnapshotCorrupted", 0])
    expect((yield* restore({ from: Stream.make(cut), keys: all })).outcome).toMatchObject({
      failure: {
        counts: { restored: 1_024 },
        message: expect.stringContaining("writing 1024 keys (")
      }
    })
    const { outcome } = yield* restore({ from, keys: all })
    expect(Result.getOrThrow(outcome)).toEqual({ ...none, restored: 476, same: 1_024 })
  })
)

it.live("a restore that has only overwritten keys also says how far it came", () =>
  Effect.gen(function* () {
    const { restore, save, store } = yield* backedUpStore()
    const keys = Array.from({ length: 129 }, (_, at) => text(`k/${at}`))
    const fill = (value: string) =>
      Effect.forEach(keys, (key) => store.put(key, text(value)), { concurrency: 50 })
    const from = yield* Effect.andThen(fill("old"), save)
    yield* fill("new")
    const refusal = Effect.fail(new NotLeader({ leader: undefined }))
    const txn: Store["txn"] = (options) =>
      options.onSuccess.length === 1 ? refusal : store.txn(options)
    const { outcome } = yield* restore({ from, keys: all, overwrite: true }, { ...store, txn })
    expect(outcome).toMatchObject({
      failure: { _tag: "RestoreStopped", counts: { replaced: 128 } }
    })
  })
)

it.live("the KEK is loaded once, and the file must not be replaced after its check", () =>
  Effect.gen(function* () {
    const { from, keyCount, save, store } = yield* emptied(1_026)
    let loadCount = 0
    const { load, source } = yield* Effect.provide(Effect.service(KekProvider), kek())
    const counting = { source, load: Effect.tap(load, () => Effect.sync(() => loadCount++)) }
    const run = <A, E>(work: Effect.Effect<A, E, KekProvider | KvStore>) =>
      on(store)(Effect.provideService(work, KekProvider, counting))
    const procedure = restoreKeys({ from, keys: all })
    yield* run(stopAt(procedure, "restore"))
    expect([yield* keyCount, loadCount]).toEqual([0, 1])
    const names = (yield* run(Stream.runCollect(procedure))).map(nameOf)
    expect(names.filter((name) => name !== "Read").join(" ")).toBe(
      "check restore Opened Differences Differences Done"
    )
    expect(loadCount).toBe(2)
    const newer = yield* save
    const replacing = runProcedure(procedure, (event) =>
      Effect.sync(() => nameOf(event) === "restore" && copyFileSync(newer, from))
    )
    expect((yield* run(Effect.flip(replacing))).message).toContain("replaced after its check")
  })
)

it.live.each([
  { count: 2_000, valueBytes: 16, roundTrips: 4 },
  { count: 9, valueBytes: 2 ** 20, roundTrips: 4 }
])("$count values of $valueBytes bytes are restored in $roundTrips round trips", (expected) =>
  Effect.gen(function* () {
    const { from, restore, store } = yield* emptied(expected.count, expected.valueBytes)
    let [roundTrips, pendingCount, pendingCountMax] = [0, 0, 0]
    const counted = <A, E>(call: Effect.Effect<A, E>) =>
      Effect.gen(function* () {
        const depth = roundTrips + 1
        pendingCountMax = Math.max(pendingCountMax, ++pendingCount)
        const result = yield* call
        pendingCount -= 1
        roundTrips = Math.max(roundTrips, depth)
        return result
      })
    const distant: Store = {
      ...store,
      range: (options) => counted(store.range(options)),
      txn: (options) => counted(store.txn(options))
    }
    const { outcome } = yield* restore({ from, keys: all }, distant)
    expect(Result.getOrThrow(outcome)).toEqual({ ...none, restored: expected.count })
    expect(roundTrips).toBe(expected.roundTrips)
    expect(pendingCountMax).toBeLessThanOrEqual(8)
    expect((yield* restore({ from, keys: all })).differences).toEqual([])
  })
)

it.live("a failed write waits for the others in flight, and the restore names all their keys", () =>
  Effect.gen(function* () {
    const { from, keyCount, restore, store } = yield* emptied(1_100)
    const hasFailed = yield* Latch.make()
    const refusal = Effect.andThen(hasFailed.open, new NotLeader({ leader: undefined }))
    const lost = new LeaderLost({ leader: 1, cause: "it was killed" })
    const txn: Store["txn"] = (options) => {
      const first = textOf(options.onSuccess[0]!.key)
      if (first === "k/1000") return refusal
      const written = Effect.andThen(hasFailed.await, store.txn(options))
      return first === "k/1256" ? Effect.andThen(written, lost) : written
    }
    const { differences, outcome } = yield* restore({ from, keys: all }, { ...store, txn })
    expect(outcome).toMatchObject({
      failure: { counts: { ...none, restored: 768, unknown: 128 }, cause: { _tag: "LeaderLost" } }
    })
    const written = Array.from({ length: 896 }, (_, at) => `k/${1_128 + at}`)
    expect(differences.map(({ key }) => textOf(key))).toEqual(written)
    expect(yield* keyCount).toBe(896)
  })
)

it.live("a write with an unknown outcome is neither counted as restored nor repeated", () =>
  Effect.gen(function* () {
    const { from, restore, store } = yield* emptied(2)
    const lost = Effect.fail(new LeaderLost({ leader: 1, cause: "it was killed" }))
    const txn: Store["txn"] = (options) => Effect.andThen(store.txn(options), lost)
    const { differences, outcome } = yield* restore({ from, keys: all }, { ...store, txn })
    expect(linesOf(differences)).toEqual(["unknown - k/1000", "unknown - k/1001"])
    expect(outcome).toMatchObject({
      failure: { counts: { ...none, unknown: 2 }, cause: { _tag: "LeaderLost" } }
    })
    expect((yield* restore({ from, keys: all })).outcome).toMatchObject({ success: { same: 2 } })
  })
)

it.live.each(["check", "restore", "Opened", "Differences"])(
  "`overwrite` spares a put that is made at the event %s, but not a put from just before the run",
  (moment) =>
    Effect.gen(function* () {
      const { from, store } = yield* emptied(1_026)
      yield* store.raiseRevision!(1e9)
      const put = (key: string) => Effect.orDie(store.put(text(key), text("new")))
      yield* Effect.all([put("k/2025"), put("k/2024")])
      const putOnce = yield* Effect.cached(put("k/2025"))
      const counts = yield* runProcedure(
        restoreKeys({ from, keys: all, overwrite: true }),
        (event) => (nameOf(event) === moment ? Effect.asVoid(putOnce) : Effect.void)
      ).pipe(on(store), Effect.provide(kek()))
      expect(counts).toEqual({ ...none, restored: 1_024, replaced: 1, conflict: 1 })
      expect(
        yield* on(store)(Effect.forEach(["k/2024", "k/2025"], (key) => Kv.getText(key)))
      ).toEqual(["v", "new"])
    })
)

it.live("a key that a second restore has written meanwhile is no conflict", () =>
  Effect.gen(function* () {
    const { from, restore, store } = yield* emptied(2)
    const first = restore({ from, keys: { key: "k/1001" } })
    const txn: Store["txn"] = (options) => Effect.andThen(first, store.txn(options))
    const { outcome } = yield* restore({ from, keys: all }, { ...store, txn })
    expect(Result.getOrThrow(outcome)).toEqual({ ...none, restored: 1, same: 1 })
  })
)

it.live("another cluster needs `otherCluster`, and a warning precedes plaintext copies", () =>
  Effect.gen(function* () {
    const { from, restore, store } = yield* emptied(1)
    const [sealed, plain] = [yield* backedUpStore(2), yield* backedUpStore(3, false)]
    for (const target of [sealed.store, { ...store, identity: undefined }])
      expect(tagOf(yield* restore({ from, keys: all }, target))).toBe("SnapshotOfOtherCluster")
    const warningsOf = Effect.fnUntraced(function* (target: Store, options = {}) {
      const { logger, all: lines } = new LogLines()
      const run = restore({ from, keys: all, otherCluster: true, ...options }, target)
      expect(tagOf(yield* Effect.provide(run, Logger.layer([logger])))).toBe("done")
      return lines.map(({ message }) => message).join()
    })
    expect(yield* warningsOf(sealed.store)).toBe("")
    expect(yield* warningsOf(plain.store)).toContain("in plaintext")
    const other = yield* backedUpStore(4, false)
    expect(yield* warningsOf(other.store, { from: yield* plain.save })).toBe("")
  })
)

it.live("a doubtful bound restores nothing, even with `all`", () =>
  Effect.gen(function* () {
    const { from, restore, store } = yield* emptied(1)
    for (const keys of [
      { prefix: "k/", from: "1" },
      { prefix: undefined, all: true },
      { until: undefined, all: true }
    ])
      expect(tagOf(yield* restore({ from, keys }))).toBe("KeysNotSelected")
    expect(tagOf(yield* restore({ from, keys: { prefix: "" }, dryRun: true }))).toBe("done")
    expect((yield* store.range({ span: Span.all, limit: 1 })).entries).toEqual([])
  })
)
