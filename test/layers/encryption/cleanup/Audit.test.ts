/** Runs `test/contracts/Audit.ts` on LMDB and in memory, and audits what lies beside the log and state. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as DiskScan from "../../../../scripts/processes/DiskScan.ts"
import type { StoredReader } from "../../../../src/domain/encryption/names/StoredRows.ts"
import type { LogIndex, NodeName, StateGeneration } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as RewriteRecord from "../../../../src/domain/storage/RewriteRecord.ts"
import type { StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import * as AuditLive from "../../../../src/layers/encryption/cleanup/AuditLive.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { Purger } from "../../../../src/services/encryption/Purger.ts"
import { SharedLead } from "../../../../src/services/replication/SharedLead.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import * as Contract from "../../../contracts/Audit.ts"
import { encrypted } from "../../../support/FlippedRows.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, put, ready, rewriteInSteps } from "../../../support/NodeCalls.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-audit-"))
let directoryCount = 0

afterAll(() => rmSync(root, { recursive: true, force: true }))

Contract.suite("LMDB", () => {
  directoryCount += 1
  const directory = join(root, String(directoryCount))
  return {
    open: () =>
      lmdbNode({ directory, nodeName: "n1" as NodeName }).pipe(
        Layer.provide(kek()),
        Layer.provide(Logger.layer([]))
      ),
    found: async (texts) => {
      const hits = await DiskScan.scan(directory, texts)
      return texts.filter((_, at) => hits[at]!.inState)
    },
    leaveState: () => {
      mkdirSync(join(directory, "state/7"))
      return "state/7"
    }
  }
})

Contract.suite("memory", () => {
  const disk = new MemoryDisk()
  return {
    open: () => memoryNode({ disk }),
    found: async (texts) => {
      const rows = (["kv", "sessions"] as const).flatMap((table) =>
        disk.durableTables[table].range({})
      )
      const all = Buffer.concat(rows.map(({ value }) => value))
      return texts.filter((text) => all.includes(text))
    },
    leaveState: () => {
      disk.stageState(7 as StateGeneration)
      return "state/7"
    }
  }
})

/** Builds another audit inside an open node, so that a test can replace a service first. */
const audit = Effect.provide(
  Audit.use(({ read }) => read),
  Layer.fresh(AuditLive.layer)
)

const ofNewFiles = <A, E, R>(effect: Effect.Effect<A, E, R>) => {
  const writtenAnew = () => 1_000 as LogIndex
  return effect.pipe(
    Effect.updateService(RaftLogStore, (log) => ({ ...log, writtenAnew })),
    Effect.updateService(StateStore, (store) => ({ ...store, writtenAnew }))
  )
}

/** Lets the audit read the rows of one table through `change`. */
const withTable = (
  name: string,
  change: (rows: ReturnType<StateReader["range"]>) => ReturnType<StateReader["range"]>
) =>
  Effect.updateService(audit, StateStore, (store) => ({
    ...store,
    snapshot: Effect.map(store.snapshot, ({ reader, ...view }) => ({
      ...view,
      reader: {
        get: (table, key) => reader.get(table, key),
        range: (table, options) =>
          table === name ? change(reader.range(table, options)) : reader.range(table, options)
      } satisfies StateReader
    }))
  }))

const withRewrite = (rewrite: RewriteRecord.Resealing) => {
  const value = RewriteRecord.encode(groupId, rewrite)
  return withTable("sidecar", (rows) =>
    rows.map((row) => (Buffer.compare(row.key, RewriteRecord.key) === 0 ? { ...row, value } : row))
  )
}

type Rows = ReturnType<StoredReader["range"]>

/** Lets the audit read the first page of each stored table through `change`. */
const withRows = (change: (table: string, rows: Rows) => Rows) =>
  Effect.updateService(audit, StateStore, (store) => ({
    ...store,
    snapshot: Effect.map(store.snapshot, ({ stored, ...view }) => ({
      ...view,
      stored: {
        get: (table, key) => stored.get(table, key),
        range: (table, options) => {
          const rows = stored.range(table, options)
          return options.from === undefined ? change(table, rows) : rows
        }
      } satisfies StoredReader
    }))
  }))

const withDamagedResult = withRows((table, rows) => {
  const key = SessionRecord.resultKey({ sessionId: "f".repeat(32) as SessionId, sequence: 1 })
  return table === "sessions" ? [...rows, { key, value: Buffer.from("damaged") }] : rows
})

/** Audits a state file that was scrubbed at `before`, and at `during` once the audit has read a row. */
const scrubbedAt = (before: number, during = before) => {
  let index = before
  const read = withRows((_, rows) => {
    index = during
    return rows
  })
  return Effect.updateService(read, StateStore, (store) => ({
    ...store,
    writtenAnew: () => index as LogIndex
  }))
}

describe("the audit of a member", () => {
  it.effect("counts what a database or a begun move may hold as part of the log", () =>
    Effect.gen(function* () {
      yield* ready
      yield* enableStorage
      const { cutoverIndex } = yield* cutOver
      yield* (yield* StateStore).flush
      yield* (yield* RaftLogStore).compact({ through: cutoverIndex, cutover: cutoverIndex })
      const auditOf = (contents: Effect.Success<ReturnType<SharedLead["Service"]["contents"]>>) =>
        Effect.provideService(audit, SharedLead, {
          snapshotBytes: () => (typeof contents === "object" ? 0 : undefined),
          contents: (_) => Effect.succeed(contents)
        } as SharedLead["Service"])
      const clean = { firstIndex: 1_000 as LogIndex, snapshot: undefined, leftoverPieceCount: 0 }
      const cases = [
        clean,
        { ...clean, leftoverPieceCount: 1 },
        { ...clean, firstIndex: 1 as LogIndex },
        "abandoned",
        "unfinished"
      ] as const
      const audits = yield* ofNewFiles(Effect.forEach(cases, auditOf))
      expect(audits.map(({ logMayKeep }) => logMayKeep)).toEqual([
        undefined,
        "holdsClear",
        "writtenAnewTooEarly",
        undefined,
        "holdsClear"
      ])
      expect((yield* auditOf(clean)).logMayKeep).toBe("notWrittenAnew")
      const early = Effect.updateService(auditOf(clean), RaftLogStore, (log) => ({
        ...log,
        writtenAnew: () => cutoverIndex
      }))
      expect((yield* early).logMayKeep).toBe("writtenAnewTooEarly")
      expect(
        Object.keys(yield* audit).filter((key) => ["begunMove", "database", "oldest"].includes(key))
      ).toEqual([])
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect.each([
    [Level.sealedNames - 1, undefined],
    [Level.sealedNames, "holdsClear"]
  ] as const)(
    "counts plaintext names against a rewritten state file only if they can be sealed: level %i",
    ([level, stateMayKeep]) =>
      Effect.gen(function* () {
        const { at, cluster, leader } = yield* elected({ level })
        yield* inTime(at(leader, Effect.andThen(put("k", "in clear"), enableStorage)))
        yield* inTime(cluster.on(leader, rewriteInSteps))
        const found = yield* inTime(cluster.on(leader, ofNewFiles(audit)))
        expect(found.names?.clearCount).toBe(1)
        expect(found.stateMayKeep).toBe(stateMayKeep)
        expect("stateMayKeep" in found).toBe(stateMayKeep !== undefined)
      })
  )

  it.effect(
    "passes a state file only if a scrub began after the rewrite and ended before the audit",
    () =>
      Effect.gen(function* () {
        const { at, cluster, leader } = yield* elected({ level: Level.sealedNames - 1 })
        const reasonOf = (read: typeof audit) =>
          Effect.map(inTime(cluster.on(leader, ofNewFiles(read))), (found) => found.stateMayKeep)
        expect(yield* reasonOf(audit)).toBe("notEncrypted")
        yield* inTime(at(leader, Effect.andThen(put("k", "in clear"), enableStorage)))
        yield* inTime(at(leader, cutOver))
        expect(yield* reasonOf(audit)).toBe("holdsClear")
        yield* inTime(cluster.on(leader, rewriteInSteps))
        const rewrite = cluster.applier(leader).resealing!
        const { clearUntil } = rewrite
        expect(yield* reasonOf(scrubbedAt(clearUntil))).toBeUndefined()
        expect(yield* reasonOf(scrubbedAt(clearUntil - 1))).toBe("writtenAnewTooEarly")
        expect(yield* reasonOf(scrubbedAt(clearUntil - 1, clearUntil))).toBe("writtenAnewTooEarly")
        const running = { ...rewrite, endedIndex: 0 as LogIndex, clearUntil: 0 as LogIndex }
        expect(yield* reasonOf(withRewrite(running))).toBe("lastClearUnknown")
        expect(yield* reasonOf(withDamagedResult)).toBe("holdsClear")
      })
  )

  it.effect("reports the oldest revision of the history during a purge", () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* encrypted(Level.purge)
      yield* inTime(Context.get(cluster.services(leader), Purger).begin(60_000))
      const audits = [
        audit,
        withTable("history", () => []),
        withTable("history", (rows) => rows.map((row) => ({ ...row, damage: "head" })))
      ]
      const found = yield* inTime(cluster.on(leader, Effect.all(audits)))
      expect(found.map(({ oldest }) => oldest && (oldest.historyRevision ?? "none"))).toEqual([
        1,
        "none",
        0
      ])
    })
  )

  it.effect.each([
    [Level.sealedNodeKeys, true, [true, false], { isSealed: true, isSealable: true }],
    [Level.sealedNodeKeys, true, [false, true], { isSealed: true, isSealable: true }],
    [
      Level.sealedNodeKeys,
      false,
      [undefined, false],
      { isSealed: false, isSealable: true, isUnreadable: true }
    ],
    [Level.sealedNodeKeys - 1, true, [true, false], { isSealed: false, isSealable: false }]
  ] as const)(
    "waits for NODE-KEY only while it is due to be sealed: level %i, encrypted %s, plaintext %j",
    ([level, isEncrypted, [first, later], nodeKey]) =>
      Effect.gen(function* () {
        const { at, cluster, leader } = yield* elected({ level })
        if (isEncrypted) yield* inTime(at(leader, enableStorage))
        let readCount = 0
        const sealing = { isPlaintext: () => (readCount++ === 0 ? first : later) }
        const withKey = Effect.provideService(audit, NodeIdentity, {
          sealing
        } as NodeIdentity["Service"])
        expect((yield* inTime(cluster.on(leader, withKey))).nodeKey).toEqual(nodeKey)
      })
  )
})
