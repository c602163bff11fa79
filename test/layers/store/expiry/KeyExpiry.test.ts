/** SPEC §28: a key keeps its deadline through everything but a write, and is gone after it. */

import { globSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { importKeys } from "../../../../src/client.ts"
import * as RowChecksum from "../../../../src/domain/encryption/names/RowChecksum.ts"
import type { LeaseId, Revision } from "../../../../src/domain/Ids.ts"
import { NodeName } from "../../../../src/domain/Ids.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as DeadlineIndex from "../../../../src/domain/store/expiry/DeadlineIndex.ts"
import { NodeProcedures, restoreSnapshot, runProcedure } from "../../../../src/index.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { KvSpan } from "../../../../src/layers/library/values/KvParts.ts"
import * as KvValues from "../../../../src/layers/library/values/KvValues.ts"
import * as Sealog from "../../../../src/layers/node/Sealog.ts"
import * as KvExport from "../../../../src/layers/procedures/KvExport.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import type { RangeOptions } from "../../../../src/services/store/KvStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const hour = 3_600_000
const quiet = [kek(), Logger.layer([])] as const
const memory = (disk = new MemoryDisk(), settings = {}) =>
  Effect.provide(
    Layer.provide(Sealog.layerKvMemory({ disk, nodeName, settings, beginSealed: true }), [
      ...quiet
    ]),
    {
      local: true
    }
  )
const find = (key: string) => Kv.find(key, { withExpiry: true })
const names = Stream.runCollect(Stream.map(Kv.entries(), ([key]) => key))

it.effect(
  "keys are deleted when they expire, at most `expiryKeysMax` per log entry, and watchers see the deletions",
  () =>
    Effect.gen(function* () {
      const watch = yield* Watch
      yield* watch.keep({})
      for (const key of "abcde") yield* Kv.put(key, "v", { ttl: "5 seconds" })
      yield* Kv.put("d", "v", { expiresAt: 9_000 })
      const { revision } = yield* Kv.put("e", "v")
      yield* inTime(Effect.sleep(4_900))
      expect(yield* find("a")).toMatchObject({ expiresAt: 5_000, lease: null })
      const sets = watch.changes({ span: KvSpan.all, from: (revision + 1) as Revision })
      const deletions = yield* inTime(Stream.runCollect(Stream.take(sets, 3)))
      expect(
        deletions.map(({ changes }) =>
          changes.map(({ _tag, key }) => `${_tag} ${Buffer.from(key)}`).join()
        )
      ).toEqual(["Delete a,Delete b", "Delete c", "Delete d"])
      expect(yield* names).toEqual(["e"])
    }).pipe(memory(undefined, { expiryKeysMax: 2 }))
)

it.effect("advancing Effect's TestClock is enough to make a key expire on an in-memory node", () =>
  Effect.gen(function* () {
    yield* Kv.put("a", "v", { ttl: "1 minute" })
    yield* TestClock.adjust("2 minutes")
    expect(yield* Kv.get("a")).toBeUndefined()
  }).pipe(memory())
)

it.effect(
  "a TTL keeps running while the node is down, and a start with expiry turned off lets expired keys be renewed",
  () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* Effect.forEach("ab", (key) => Kv.put(key, "v", { ttl: hour })).pipe(memory(disk))
      yield* TestClock.adjust(2 * hour)
      yield* Effect.gen(function* () {
        yield* inTime(Effect.sleep(1_000))
        expect(yield* names).toEqual(["a", "b"])
        expect((yield* NodeStatus).read().expiryFault?.reason).toBe("off")
        yield* Kv.put("a", "v", { ttl: hour })
      }).pipe(memory(disk, { expiryKeysMax: 0 }))
      expect(yield* inTime(names).pipe(memory(disk))).toEqual(["a"])
    })
)

it.effect(
  "`modify` and `upsert` with `keepExpiry` keep the key's current expiry time or lease, also when they retry after a conflict",
  () =>
    Effect.gen(function* () {
      const view = yield* KvValues.make({ prefix: "", value: Schema.Int })
      const keep = { keepExpiry: true }
      const count = (ttl: number) => view.upsert("n", (value = 0) => value + 1, { ...keep, ttl })
      const current = view.find("n", { withExpiry: true })
      yield* Effect.all([count(hour), count(2 * hour)])
      expect(yield* current).toMatchObject({ value: 2, expiresAt: hour })

      const rival = view.put("n", 10, { ttl: 3 * hour })
      yield* view.modify("n", (value) => (value === 2 ? Effect.as(rival, 0) : value + 1), keep)
      expect(yield* current).toMatchObject({ value: 11, expiresAt: 3 * hour })

      const { leaseId: lease } = yield* (yield* Leases).grant({
        leaseId: "ab".repeat(16) as LeaseId,
        ttlMillis: hour
      })
      yield* Effect.all([view.put("n", 0, { lease }), count(hour)])
      expect(yield* current).toMatchObject({ value: 1, lease })

      yield* Kv.txn({ onSuccess: [view.operation.put("n", 5, { ttl: hour })] })
      expect(yield* current).toMatchObject({ value: 5, lease: null, expiresAt: hour })
      yield* view.modify("n", (value) => value, { keepExpiry: false })
      expect(yield* current).not.toHaveProperty("expiresAt")
    }).pipe(memory())
)

it.effect(
  "repeating a put with the same session and sequence number does not extend the key's TTL",
  () =>
    Effect.gen(function* () {
      const session = { sessionId: "5e".repeat(16) as SessionId, sequence: 1 }
      yield* (yield* KvStore).openSession(session.sessionId)
      const write = Kv.put("a", "v", { ttl: hour, session })
      yield* Effect.all([write, TestClock.adjust(500), write])
      expect(yield* find("a")).toMatchObject({ revision: 1, expiresAt: hour })
    }).pipe(memory())
)

const exported = Effect.gen(function* () {
  const { range } = yield* KvStore
  const lines: Array<string> = []
  const source = { range: (options: RangeOptions) => range({ ...options, limit: 100 }) }
  yield* KvExport.toWriter(source, "", (piece) => Effect.sync(() => void lines.push(piece)))
  return lines.join("")
})
const imported = (content: string, format: "export" | "jsonl" = "export") =>
  runProcedure(
    importKeys({
      from: Stream.fromIterable(content.split(/(?<=\n)/).map((line) => text(line))),
      format
    })
  )

it.live(
  "export and import keep expiry times, and an import into a store that cannot expire keys writes nothing",
  () =>
    Effect.gen(function* () {
      const expiresAt = (yield* Clock.currentTimeMillis) + hour
      const file = yield* Effect.gen(function* () {
        yield* Effect.all(
          Array.from({ length: 300 }, (_, at) => Kv.put(`a${at}`, "v")),
          { concurrency: "unbounded" }
        )
        yield* Kv.put("z", "v", { expiresAt })
        return yield* exported
      }).pipe(memory())
      expect(file).toContain('"version":2')

      yield* Effect.gen(function* () {
        expect(yield* imported(file)).toMatchObject({ count: 301 })
        expect(yield* find("z")).toMatchObject({ expiresAt })
        const altered = imported(file.replace(`${expiresAt}`, `${expiresAt + 1}`))
        expect(yield* Effect.flip(altered)).toMatchObject({ cause: { reason: "checksumDiffers" } })
        const { warning } = yield* imported(
          `{"key":"old","value":"v","expiresAt":${expiresAt - 2 * hour}}`,
          "jsonl"
        )
        expect([warning, yield* find("old")]).toEqual([
          expect.stringContaining("past their deadline"),
          undefined
        ])
      }).pipe(memory())

      const refusals = Effect.gen(function* () {
        const refusal = { _tag: "UpgradeUnfinished" }
        expect(yield* Effect.flip(Kv.put("a", "v", { ttl: hour }))).toMatchObject(refusal)
        expect(yield* Effect.flip(imported(file))).toMatchObject({ count: 0, cause: refusal })
        expect(yield* names).toEqual([])
      })
      yield* refusals.pipe(memory(), Effect.provideService(LevelLimit, 11))
      yield* refusals.pipe(
        Effect.updateService(KvStore, ({ txnExpiring: _, ...own }) => own),
        memory()
      )
    })
)

it.live.each([false, true])(
  "the expiry times of keys survive encryption, a backup and a restore (skipsDamaged: %s)",
  (skipsDamaged) =>
    Effect.gen(function* () {
      const root = yield* temporaryDirectory
      const [old, directory, from] = [join(root, "old"), join(root, "new"), join(root, "backup")]
      const at = (path: string, expiryKeysMax: number) =>
        Effect.provide(
          Sealog.layerKv({
            directory: path,
            nodeName,
            settings: { expiryKeysMax },
            beginSealed: false
          }),
          {
            local: true
          }
        )
      const expiresAt = (yield* Clock.currentTimeMillis) + hour
      yield* Effect.gen(function* () {
        yield* Kv.put("living-token", "v", { expiresAt })
        yield* Kv.put("due-token", "v", { expiresAt: expiresAt - 2 * hour })
        yield* runProcedure(NodeProcedures.encryptEverything())
        expect(yield* runProcedure(NodeProcedures.checkCluster())).toMatchObject({ isClean: true })
        yield* runProcedure(NodeProcedures.saveSnapshot({ to: from }))
      }).pipe(at(old, 0))
      expect(
        yield* runProcedure(restoreSnapshot({ from, directory, nodeName, skipsDamaged }))
      ).toMatchObject({ keyCount: 2 })
      const [left, living] = yield* Effect.all([names, find("living-token")]).pipe(at(directory, 9))
      expect([left, living?.expiresAt]).toEqual([["living-token"], expiresAt])
      const files = globSync(join(root, "**/data.mdb"))
      expect(files.map((path) => readFileSync(path).includes("-token"))).toEqual([
        false,
        false,
        false,
        false
      ])
    }).pipe(Effect.provide([...quiet, NodeServices.layer]))
)

it.live(
  "a damaged row in the index of expiry times does not stop other keys from expiring, and its key can be deleted",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const node = (expiryKeysMax: number) =>
        Effect.provide(
          Sealog.layerKv({ directory, nodeName, settings: { expiryKeysMax }, beginSealed: false }),
          {
            local: true
          }
        )
      const expiresAt = (yield* Clock.currentTimeMillis) - hour
      const fill = Effect.forEach("abc", (key) => Kv.put(key, "v", { expiresAt }))
      yield* fill.pipe(node(0))
      const path = join(directory, "state/0/data.mdb")
      const bytes = readFileSync(path)
      const row = RowChecksum.added({
        table: "leases",
        ...DeadlineIndex.rowOf({ key: text("a"), expiresAt })
      }).value!
      for (let at = bytes.indexOf(row); at >= 0; at = bytes.indexOf(row)) bytes[at]! ^= 1
      writeFileSync(path, bytes)
      yield* Effect.gen(function* () {
        expect(yield* Kv.get("c")).toBeUndefined()
        expect(yield* Kv.delete("a")).toMatchObject({ deleted: true })
        expect(yield* runProcedure(NodeProcedures.checkCluster())).toMatchObject({ isClean: true })
      }).pipe(node(9))
    }).pipe(Effect.provide([...quiet]))
)

it.effect(
  "a put with a TTL is refused if it exceeds the quota, and keys still expire while the disk is too full for puts",
  () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const put = (key: string) => Kv.put(key, "v".repeat(100_000), { ttl: 5_000 })
      yield* put("a")
      expect(yield* Effect.flip(put("b"))).toMatchObject({ quota: { bytesMax: 100_000 } })
      disk.freeBytes = 200 * 2 ** 20
      yield* Effect.sleep(6_000)
      expect(yield* names).toEqual([])
      expect((yield* Effect.flip(put("b")))._tag).toBe("SpaceLow")
    }).pipe(inTime, memory(disk, { storeBytesMax: 100_000 }))
  }
)

it.effect("a put is refused if its `ttl` is not a valid duration", () =>
  Effect.gen(function* () {
    for (const ttl of [Number.NaN, "90", "90y", {}, { day: 1, seconds: 5 }]) {
      expect((yield* Effect.flip(Kv.put("a", "v", { ttl: ttl as never }))).message).toContain(
        '"90 days"'
      )
    }
    yield* Kv.put("a", "v", { ttl: { hours: 1, seconds: 5 } })
    expect(yield* find("a")).toMatchObject({ revision: 1, expiresAt: hour + 5_000 })
  }).pipe(memory())
)

it.effect.each([
  ["a get", Kv.getText("token"), undefined],
  ["a list", names, []],
  ["a count", Kv.count(), 0],
  ["a put", Effect.andThen(Kv.put("token", "b"), Kv.getText("token")), "b"]
])(
  "%s that first meets an expired key after a restart needs no test time",
  ([_, firstCall, expected]) =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* memory(disk)(Kv.put("token", "a", { ttl: "1 hour" }))
      yield* TestClock.adjust(2 * hour)
      expect(yield* memory(disk)(firstCall)).toEqual(expected)
    })
)

it.effect("a write that meets an expired key needs no test time, however slow the disk is", () =>
  Effect.gen(function* () {
    const disk = new MemoryDisk()
    const clock = yield* Clock.Clock
    // As on a real disk, a write takes real time, and no test time.
    const diskWait = Effect.promise(() => new Promise<void>((end) => setTimeout(end, 200)))
    const sleep: Clock.Clock["sleep"] = (duration) =>
      Duration.toMillis(duration) === disk.logWriteMillis / 2 ? diskWait : clock.sleep(duration)
    yield* Effect.gen(function* () {
      yield* Kv.put("token", "a", { ttl: "1 minute" })
      disk.logWriteMillis = 0.5
      yield* TestClock.adjust("63 seconds").pipe(Effect.provideService(Clock.Clock, clock))
      expect(yield* Kv.delete("token")).toMatchObject({ deleted: false })
    }).pipe(
      memory(disk),
      Effect.provideService(Clock.Clock, Object.assign(Object.create(clock), { sleep }))
    )
  })
)
