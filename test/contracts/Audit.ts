/**
 * The contract of `Audit`: what it reports about a node's files, for every kind of storage (SPEC §18).
 *
 * The reference is a search for the raw bytes, as on a stolen disk. That search shares no code with the
 * audit. The last suite plants bugs, and the comparison must detect each of them.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import { leftOf, type MemberAudit } from "../../src/domain/encryption/audit/MemberAudit.ts"
import type { StoredReader } from "../../src/domain/encryption/names/StoredRows.ts"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import * as AuditLive from "../../src/layers/encryption/cleanup/AuditLive.ts"
import { Telemetry } from "../../src/services/base/Telemetry.ts"
import { Audit } from "../../src/services/encryption/Audit.ts"
import type { Cutover } from "../../src/services/encryption/Cutover.ts"
import type { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import type { Boot } from "../../src/services/node/Boot.ts"
import type { NodeConfig } from "../../src/services/node/NodeConfig.ts"
import type { DamageMark } from "../../src/services/replication/DamageMark.ts"
import type { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import type { LeftoverFiles } from "../../src/services/storage/LeftoverFiles.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import {
  cutOver,
  enableStorage,
  entriesOf,
  levelEntryCount,
  put,
  ready,
  text
} from "../support/NodeCalls.ts"

export type Services =
  | Audit
  | LeftoverFiles
  | Cutover
  | DamageMark
  | EncryptionAdmin
  | KvStore
  | NodeConfig
  | Boot
  | RaftEngine
  | RaftLogStore
  | StateStore
  | Telemetry

export interface AuditedNode {
  readonly open: () => Layer.Layer<Services, unknown>
  /** Returns the texts that occur anywhere in the node's stored data. */
  readonly found: (texts: ReadonlyArray<string>) => Promise<ReadonlyArray<string>>
  /** Leaves a stray state beside the current state, and returns its path. */
  readonly leaveState: () => string
}

/** There are more than two pages of values and of results. */
const counts = { values: 700, results: 600, sealed: 40 }
const resultsOfSession = 120

const valueOf = (at: number) => `clear canary ${String(at).padStart(5, "0")} of the table`
const resultOf = (at: number) => `clear canary ${String(at).padStart(5, "0")} of a session`
const sealedOf = (at: number) => `sealed canary ${String(at).padStart(5, "0")}`
const texts = (count: number, of: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => of(at))

const sessionIdOf = (at: number) => String(at).padStart(32, "0") as SessionId

/** Runs a transaction that reads a value and deletes it, so only the recorded result holds the value. */
const recordResult = (at: number) =>
  Effect.gen(function* () {
    const store = yield* KvStore
    const key = text(`passing ${at}`)
    yield* store.put(key, text(resultOf(at)))
    yield* store.txn({
      compares: [],
      // A read-only transaction is not recorded.
      onSuccess: [
        { _tag: "Get", key },
        { _tag: "Delete", key: text("nothing") }
      ],
      onFailure: [],
      session: {
        sessionId: sessionIdOf(Math.floor(at / resultsOfSession)),
        sequence: 1 + (at % resultsOfSession)
      }
    })
    yield* store.delete(key)
  })

/** Writes plaintext canaries to every kind of place, then enables both envelopes. */
const filled = Effect.gen(function* () {
  yield* ready
  const store = yield* KvStore
  const all = { concurrency: 64, discard: true } as const
  yield* Effect.forEach(texts(counts.values, valueOf), (value, at) => put(`k${at}`, value), all)
  for (let at = 0; at < counts.results / resultsOfSession; at++) {
    yield* store.openSession(sessionIdOf(at))
  }
  yield* Effect.forEach(texts(counts.results, String), (_, at) => recordResult(at), all)
  yield* enableStorage
  const { cutoverIndex } = yield* cutOver
  yield* Effect.forEach(texts(counts.sealed, sealedOf), (value, at) => put(`s${at}`, value), all)
  yield* (yield* StateStore).flush
  return cutoverIndex
})

/** The plaintext entries without user data: the levels, the keys, the storage envelope and the marker. */
const keyEntryCount = levelEntryCount + 3

/**
 * Returns what an audit must report for such a node. The entry counts come from a separate read of the log.
 */
const expected = (cutoverIndex: number) =>
  Effect.map(entriesOf, (entries) => {
    const normal = entries.filter(({ kind }) => kind === "normal")
    const clear = normal.filter(({ index }) => index <= cutoverIndex)
    return {
      entries: { clear: clear.length - keyEntryCount, sealed: normal.length - clear.length },
      values: { clear: counts.values, sealed: counts.sealed },
      results: { clear: counts.results, sealed: 0 }
    }
  })

const totalsOf = ({ entries, results, values }: MemberAudit) => {
  const totalOf = ({ clearCount, sealed }: MemberAudit["entries"]) => ({
    clear: clearCount,
    sealed: sealed.reduce((sum, { count }) => sum + count, 0)
  })
  return { entries: totalOf(entries), values: totalOf(values), results: totalOf(results) }
}

const audited = Effect.flatMap(Audit, ({ read }) => read)

/** Runs an audit through a faulty state reader. */
const auditedOver = (wrong: (reader: StoredReader) => StoredReader) => {
  const stores = Layer.effect(
    StateStore,
    Effect.map(StateStore, (store) => ({
      ...store,
      snapshot: Effect.map(store.snapshot, ({ stored, ...view }) => ({
        ...view,
        stored: wrong(stored)
      }))
    }))
  )
  return Effect.provide(audited, Layer.fresh(Layer.provide(AuditLive.layer, stores)))
}

/** Runs an audit over stores that report that their files were created at these indexes. */
const auditedOfNew = (begunAt: { readonly log: number; readonly state: number }) => {
  const createdAt = <Store extends object>(store: Store, index: number) => ({
    ...store,
    writtenAnew: () => index
  })
  const stores = Layer.merge(
    Layer.effect(
      RaftLogStore,
      Effect.map(RaftLogStore, (log) => createdAt(log, begunAt.log))
    ),
    Layer.effect(
      StateStore,
      Effect.map(StateStore, (state) => createdAt(state, begunAt.state))
    )
  )
  return Effect.provide(audited, Layer.fresh(Layer.provide(AuditLive.layer, stores)))
}

/** Planted bugs: each reader skips a part of the state. */
const planted: Readonly<Record<string, (reader: StoredReader) => StoredReader>> = {
  "skips results": ({ get, range }) => ({
    get,
    range: (table, options) => (table === "sessions" ? [] : range(table, options))
  }),
  "sees the first page only": ({ get, range }) => ({
    get,
    range: (table, options) => (options.from === undefined ? range(table, options) : [])
  })
}

export function suite(name: string, make: () => AuditedNode): void {
  describe(`the plaintext audit (${name})`, () => {
    it.live(
      "reports the plaintext that a byte search of the disk finds, and gives different totals if a bug is planted in it",
      () => {
        const node = make()
        return Effect.gen(function* () {
          const cutoverIndex = yield* filled
          const clear = [...texts(counts.values, valueOf), ...texts(counts.results, resultOf)]
          expect(yield* Effect.promise(() => node.found(clear))).toEqual(clear)
          const sealed = texts(counts.sealed, sealedOf)
          expect(yield* Effect.promise(() => node.found(sealed))).toEqual([])

          const audit = yield* audited
          const right = yield* expected(cutoverIndex)
          expect(totalsOf(audit)).toEqual(right)
          expect(audit).toMatchObject({ cutoverIndex, remains: [], logMayKeep: "holdsClear" })
          expect(leftOf(audit).map(({ what }) => what)).toEqual([
            "entries",
            "values",
            "results",
            "names",
            "logFile",
            "stateFile"
          ])
          for (const [bug, wrong] of Object.entries(planted)) {
            expect(totalsOf(yield* auditedOver(wrong)), bug).not.toEqual(right)
          }
        }).pipe(Effect.provide(node.open()))
      }
    )

    it.live("reports the log file as clean only if it can never have held plaintext", () => {
      const node = make()
      return Effect.gen(function* () {
        yield* ready
        yield* put("k", "in clear")
        yield* enableStorage
        const { cutoverIndex } = yield* cutOver
        yield* put("k", "sealed")
        const log = yield* RaftLogStore
        const begunAt = { log: cutoverIndex + 1, state: cutoverIndex + 1 }
        expect(yield* auditedOfNew(begunAt)).toMatchObject({ logMayKeep: "holdsClear" })

        yield* (yield* StateStore).flush
        yield* log.compact({ through: cutoverIndex, cutover: cutoverIndex })
        expect(yield* audited).toMatchObject({ logMayKeep: "notWrittenAnew" })
        const tooEarly = yield* auditedOfNew({ ...begunAt, log: cutoverIndex })
        expect(tooEarly).toMatchObject({ logMayKeep: "writtenAnewTooEarly" })
        const clean = yield* auditedOfNew(begunAt)
        expect(clean.entries.clearCount).toBe(0)
        expect(clean).not.toHaveProperty("logMayKeep")
        expect(clean, "the name of the key").toMatchObject({ stateMayKeep: "holdsClear" })
      }).pipe(Effect.provide(node.open()))
    })

    it.live("reports progress until it finishes", () => {
      const node = make()
      return Effect.gen(function* () {
        yield* filled
        const { passes } = (yield* Telemetry).counters
        const samples: Array<typeof passes.audit> = []
        yield* auditedOver(({ get, range }) => ({
          get,
          range: (table, options) => {
            samples.push(passes.audit)
            return range(table, options)
          }
        }))
        expect(passes).toEqual({})
        // The audit finishes the log before it reads the state. The clock decides how many rows one step
        // reads.
        const { rowCount, seenCount } = samples.find(
          (pass) => pass !== undefined && pass.seenCount > 0
        )!
        expect(rowCount).toBeGreaterThan(counts.values + counts.results)
        expect(seenCount).toBeLessThan(rowCount)
        expect(samples.at(-1)!.seenCount).toBeLessThanOrEqual(rowCount)
      }).pipe(Effect.provide(node.open()))
    })

    it.live("can run again after its caller was interrupted", () => {
      const node = make()
      return Effect.gen(function* () {
        yield* ready
        const { read } = yield* Audit
        for (let turns = 0; turns < 20; turns++) {
          const asking = yield* Effect.forkChild(read)
          for (let turn = 0; turn < turns; turn++) yield* Effect.yieldNow
          yield* Fiber.interrupt(asking)
        }
        expect((yield* read).values.clearCount).toBe(0)
      }).pipe(Effect.provide(node.open()))
    })

    it.live("reports the path of a leftover copy of the state beside the current state", () => {
      const node = make()
      return Effect.gen(function* () {
        yield* ready
        expect((yield* audited).remains).toEqual([])
        const path = node.leaveState()
        expect((yield* audited).remains).toEqual([{ path, kind: "otherState" }])
      }).pipe(Effect.provide(node.open()))
    })
  })
}
