/** SPEC §8: what still works on a full disk, and at the store's quota. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import type { LeaseId } from "../../../src/domain/Ids.ts"
import { mebibyte } from "../../../src/domain/Limits.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import type * as KvFrame from "../../../src/domain/server/api/KvFrame.ts"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import { sessionKey } from "../../../src/domain/store/session/SessionRecord.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as DeletePace from "../../../src/layers/store/DeletePace.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { get, put, ready, text } from "../../support/NodeCalls.ts"

const sessionId = "ab".repeat(16) as SessionId
const session = { sessionId, sequence: 1 }
const refused = { _tag: "SpaceLow" }
const deletion = (key: string) => ({ _tag: "Delete", key: text(key) }) as const
const insertion = { _tag: "Put", key: text("new"), value: text("1") } as const
const writeOf = (command: KvFrame.Write["command"]): KvFrame.Write => ({
  command,
  content: Command.encode(command),
  session: undefined
})
const putAndDelete = (key: string) =>
  KvStore.use(({ together }) => together!.writeAll([insertion, deletion(key)].map(writeOf)))

it.effect(
  "a nearly full disk refuses puts, but allows new sessions, deletes and lease expiry until free space reaches a lower limit",
  () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      const store = yield* KvStore
      const lease = "cd".repeat(16) as LeaseId
      for (const key of ["a", "b", "c"]) yield* put(key, "1")
      yield* (yield* Leases).grant({ leaseId: lease, ttlMillis: 5_000 })
      yield* store.put(text("leased"), text("1"), { lease })
      disk.freeBytes = 200 * mebibyte
      expect(yield* Effect.flip(put("a", "2"))).toMatchObject(refused)
      yield* store.openSession(sessionId)
      yield* store.delete(text("a"), { session })
      const txn = { compares: [], onSuccess: [deletion("b")], onFailure: [] }
      expect(yield* Effect.flip(store.txn({ ...txn, onFailure: [insertion] }))).toMatchObject(
        refused
      )
      yield* store.txn(txn)
      expect((yield* putAndDelete("c"))[0]).toMatchObject(refused)
      yield* store.closeSession(sessionId)
      for (const key of ["a", "b", "c", "new"]) expect(yield* get(key)).toBeUndefined()
      while ((yield* get("leased")) !== undefined) yield* Effect.sleep(500)
      disk.freeBytes = 144 * mebibyte
      expect(yield* Effect.flip(store.delete(text("a")))).toMatchObject(refused)
    }).pipe(Effect.provide(memoryNode({ disk })), inTime)
  }
)

it.effect(
  "a bulk delete flushes the state to disk after every 1,024 keys, but only if the disk is nearly full",
  () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const events: Array<number | string> = []
      const flush = Effect.sync(() => void events.push("flush"))
      const pace = yield* Effect.provideService(DeletePace.make, StateStore, {
        ...(yield* StateStore),
        flush
      })
      const onSuccess = Array.from({ length: 128 }, (_, at) => deletion(`${at}`))
      const writes = Array.from({ length: 10 }, () =>
        writeOf({ _tag: "Txn", compares: [], onSuccess, onFailure: [] })
      )
      for (const mebibytes of [300, 200]) {
        disk.freeBytes = mebibytes * mebibyte
        yield* pace.runAll(writes, (part) => Effect.sync(() => [events.push(part.length)]))
      }
      expect(events).toEqual([10, 8, "flush", 2, "flush"])
    }).pipe(Effect.provide(memoryNode({ disk })), inTime)
  }
)

it.effect(
  "a store at its quota refuses new puts, allows deletes and retries of applied puts, and accepts puts again after a delete",
  () =>
    Effect.gen(function* () {
      yield* ready
      const store = yield* KvStore
      yield* store.openSession(sessionId)
      const fill = store.put(text("large"), Buffer.alloc(100_000), { session })
      const [answer, concurrent] = yield* Effect.all([fill, Effect.flip(put("a", "1"))], {
        concurrency: 2
      })
      expect(concurrent).toMatchObject({ ...refused, quota: { bytesMax: 100_000 } })
      expect(yield* fill).toEqual(answer)
      expect(
        yield* Effect.flip(
          store.txn({
            compares: [],
            onSuccess: [],
            onFailure: [insertion],
            session: { sessionId, sequence: 2 }
          })
        )
      ).toMatchObject(refused)
      expect((yield* putAndDelete("large"))[0]).toMatchObject(refused)
      yield* put("a", "1")
    }).pipe(
      Effect.provide(memoryNode({ disk: new MemoryDisk(), settings: { storeBytesMax: 100_000 } })),
      inTime
    )
)

it.effect(
  "a store at its quota answers the retry of an applied put, even if the row of its session is damaged",
  () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      const store = yield* KvStore
      yield* store.openSession(sessionId)
      const fill = store.put(text("large"), Buffer.alloc(100_000), { session })
      const answer = yield* fill
      expect(yield* Effect.flip(put("a", "1"))).toMatchObject(refused)
      const key = sessionKey(sessionId).toString("latin1")
      const row = Buffer.from(disk.state.sealedTables.sessions.get(key)!)
      row[row.length - 1]! ^= 1
      disk.state.sealedTables.sessions.set(key, row)
      expect(yield* fill).toEqual(answer)
    }).pipe(Effect.provide(memoryNode({ disk, settings: { storeBytesMax: 100_000 } })), inTime)
  }
)

it.effect(
  "a store at its quota shows the quota in its status, and warns only once even if it fills up repeatedly",
  () => {
    const lines: Array<string> = []
    const logger = Logger.layer([Logger.make(({ message }) => void lines.push(String(message)))])
    return Effect.gen(function* () {
      yield* ready
      const store = yield* KvStore
      for (let round = 0; round < 2; round++) {
        yield* store.delete(text("large"))
        yield* store.put(text("large"), Buffer.alloc(100_000))
        yield* Effect.replicateEffect(Effect.flip(put("a", "1")), 3).pipe(Effect.provide(logger))
      }
      expect(lines).toEqual([expect.stringMatching(/^puts fail.*quota.*sealog compact/)])
      const { dataBytes, quotaBytes } = (yield* NodeStatus).read()
      expect(quotaBytes).toBe(100_000)
      expect(dataBytes).toBeGreaterThanOrEqual(100_000)
    }).pipe(
      Effect.provide(memoryNode({ disk: new MemoryDisk(), settings: { storeBytesMax: 100_000 } })),
      inTime
    )
  }
)
