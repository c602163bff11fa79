/** SPEC §22: a new client does not read what was deleted under its prefix, and watchers do not notice. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Stream from "effect/Stream"
import { RecordCorrupted } from "../../../src/domain/base/bytes/Errors.ts"
import type { Pin, Revision } from "../../../src/domain/Ids.ts"
import { mebibyte } from "../../../src/domain/Limits.ts"
import type { Grant } from "../../../src/domain/membership/grants/Access.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as WaiterKey from "../../../src/domain/store/lease/WaiterKey.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { Elections } from "../../../src/services/library/Elections.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import { AccessAdmin } from "../../../src/services/membership/AccessAdmin.ts"
import { Boot } from "../../../src/services/node/Boot.ts"
import type { NodeSettings } from "../../../src/services/node/NodeConfig.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { start } from "../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../support/FrontedCluster.ts"
import { enableStorage, put, text } from "../../support/NodeCalls.ts"

const historyBytes = 96 * mebibyte
const remove = (key: string) => KvStore.use((store) => store.delete(text(key)))

const grantOf = (name: string, prefix: string, role: Grant["role"] = "read"): Grant => ({
  name,
  role,
  prefix: text(prefix),
  pin: Buffer.from(name).toString("hex").padStart(64, "0") as Pin
})

/** A cluster whose history holds the secret `t/7/token`. */
const withSecret = Effect.fnUntraced(function* (settings: Partial<NodeSettings> = {}) {
  const { at, cluster, leader } = yield* elected({ settings })
  const run = <A, E>(effect: Effect.Effect<A, E, AccessAdmin | KvStore | Watch>) =>
    inTime(at(leader, effect))
  yield* inTime(at(leader, enableStorage))
  yield* run(Watch.use(({ keep }) => keep({ bytes: historyBytes })))
  const { revision } = yield* run(put("t/7/token", "secret"))
  const add = (grant: Grant) => AccessAdmin.use((admin) => admin.add(grant))
  const readSecret = Watch.use(({ changes }) =>
    Stream.runHead(changes({ span: Span.all, from: revision }))
  ).pipe(Effect.match({ onFailure: ({ _tag }) => _tag, onSuccess: () => "readable" }))
  /** What a new watch of the secret gets on all members. */
  const secret = Effect.map(
    Effect.forEach(founders, (name) => inTime(at(name, readSecret))),
    (outcomes) => [...new Set(outcomes)].join()
  )
  return { add, at, cluster, leader, run, secret, services: cluster.services(leader) }
})

const tenant = grantOf("new", "t/7/")

describe("a grant", () => {
  it.effect.each([
    { grant: tenant, deleted: "t/7/token", expected: "Compacted" },
    { grant: grantOf("new", ""), deleted: "t/7/token", expected: "Compacted" },
    { grant: tenant, deleted: "t/70", expected: "readable" },
    { grant: grantOf("new", "", "metrics"), deleted: "t/7/token", expected: "readable" }
  ])("to $grant.role after the deletion of $deleted leaves the past $expected", (row) =>
    Effect.gen(function* () {
      const { add, run, secret, services } = yield* withSecret()
      // The deletion lies behind the first page of the scan.
      const puts = Array.from({ length: 300 }, (_, at) => put(`other/${at}`, ""))
      yield* run(Effect.all([put("t/70", ""), ...puts], { concurrency: "unbounded" }))
      yield* run(Effect.andThen(remove(row.deleted), add(row.grant)))
      expect(yield* secret).toBe(row.expected)
      expect(Context.get(services, AppliedState).history?.bytesMax).toBe(historyBytes)
    })
  )

  it.effect.each([
    { name: "lock", value: undefined, expected: "readable" },
    { name: "election without a value", value: "", expected: "readable" },
    { name: "election with a value", value: "v", expected: "Compacted" }
  ])("after a finished $name leaves the past $expected", ({ expected, value }) =>
    Effect.gen(function* () {
      const { add, at, leader, run, secret } = yield* withSecret()
      const hold = Effect.gen(function* () {
        if (value === undefined) yield* (yield* Locks).withLock("t/7/job", () => Effect.void)
        else yield* (yield* Elections).campaign("t/7/job", value, () => Effect.void)
      })
      yield* inTime(at(leader, Effect.provide(hold, [LocksLive.layer(), LocksLive.elections()])))
      const waiters = KvStore.use((store) =>
        store.range({ span: Span.of({ prefix: text("t/7/job/") }), limit: 1 })
      )
      expect((yield* run(waiters)).entries).toEqual([])
      yield* run(add(tenant))
      expect(yield* secret).toBe(expected)
    })
  )

  it.effect("hides a deleted record whose key only has the form of a waiter's key", () =>
    Effect.gen(function* () {
      const { add, run, secret } = yield* withSecret()
      const key = `t/7/${"a".repeat(32)}`
      yield* run(Effect.all([put(key, ""), remove(key), add(tenant)]))
      expect(yield* secret).toBe("Compacted")
    })
  )

  it.effect("hides a candidate's value if only the deletion overtakes it", () =>
    Effect.gen(function* () {
      const { add, at, leader, run, secret, services } = yield* withSecret()
      const key = `t/7/job/${WaiterKey.idOf("a".repeat(32))}`
      yield* run(put(key, "v"))
      const coordinator = Context.get(services, Coordinator)
      const { changeAccess } = coordinator
      const deletion = Effect.orDie(at(leader, remove(key)))
      Object.assign(coordinator, {
        changeAccess: (...request) => Effect.andThen(deletion, changeAccess(...request))
      } satisfies Partial<typeof coordinator>)
      yield* run(add(tenant))
      expect(yield* secret).toBe("Compacted")
    })
  )

  it.effect("keeps the history that `keepHistoryBytes` asks for", () =>
    Effect.gen(function* () {
      const { add, run, secret } = yield* withSecret({ keepHistoryBytes: historyBytes })
      yield* run(Effect.andThen(remove("t/7/token"), add(tenant)))
      expect(yield* secret).toBe("readable")
    })
  )

  it.effect("keeps the history if a client has the same prefix, or if the name is taken", () =>
    Effect.gen(function* () {
      const { add, run, secret } = yield* withSecret()
      yield* run(Effect.andThen(add(grantOf("old", "t/7/")), remove("t/7/token")))
      yield* run(Effect.andThen(add(tenant), Effect.flip(add(grantOf("old", "t/")))))
      expect(yield* secret).toBe("readable")
    })
  )

  it.effect("hides a deletion that overtakes it after the scan", () =>
    Effect.gen(function* () {
      const { add, at, leader, run, secret, services } = yield* withSecret()
      const coordinator = Context.get(services, Coordinator)
      const { changeAccess } = coordinator
      const deletion = Effect.orDie(at(leader, remove("t/7/token")))
      Object.assign(coordinator, {
        changeAccess: (...request) => Effect.andThen(deletion, changeAccess(...request))
      } satisfies Partial<typeof coordinator>)
      expect(yield* run(add(tenant))).toMatchObject({ wasAlready: false })
      expect(yield* secret).toBe("Compacted")
    })
  )

  it.effect("hides an expired value that has not been deleted yet", () =>
    Effect.gen(function* () {
      const { add, run, secret, services } = yield* withSecret()
      Object.assign(Context.get(services, Coordinator), { expire: () => Effect.never })
      const expiresAt = (yield* Clock.currentTimeMillis) + 2_000
      yield* run(Kv.put("t/7/token", "secret", { expiresAt }))
      yield* run(Effect.andThen(Effect.sleep(3_000), add(tenant)))
      expect(yield* secret).toBe("Compacted")
    })
  )

  it.effect("is refused if the history is damaged, because its removal could halt the node", () =>
    Effect.gen(function* () {
      const { add, run, services } = yield* withSecret()
      const { groupId } = Context.get(services, Boot)
      const { reader } = Context.get(services, StateStore)
      const range = reader.range.bind(reader)
      Object.assign(reader, {
        range: (table, keys) => {
          if (table !== "history") return range(table, keys)
          Object.assign(reader, { range })
          throw new RecordCorrupted({ record: "history", groupId, reason: "inconsistent" })
        }
      } satisfies Partial<typeof reader>)
      expect(yield* run(Effect.flip(add(tenant)))).toMatchObject({ reason: "historyDamaged" })
      expect(Context.get(services, AppliedState).members.access.size).toBe(0)
    })
  )
})

describe("a watcher on each member, while two grants start the history again,", () => {
  // Twelve MiB of changes do not fit into the feed.
  it.effect.each([
    { pace: "keeps up", valueBytes: 1 },
    { pace: "stalls", valueBytes: 1 },
    { pace: "stalls", valueBytes: mebibyte / 4 }
  ])("misses no value of $valueBytes bytes if it $pace", ({ pace, valueBytes }) =>
    Effect.gen(function* () {
      const { add, at, run, secret } = yield* withSecret()
      const from = ((yield* run(put("other", ""))).revision + 1) as Revision
      const mayRead = yield* Latch.make(pace === "keeps up")
      let begunCount = 0
      const collect = Watch.use(({ changes }) =>
        changes({ span: Span.of({ prefix: text("w/") }), from, marks: true }).pipe(
          Stream.tap(({ revision }) => {
            if (revision < from) begunCount += 1
            return mayRead.await
          }),
          Stream.flatMap((set) => Stream.fromIterable(set.changes)),
          Stream.map(({ key }) => Buffer.from(key).toString()),
          Stream.takeUntil((key) => key === "w/last"),
          Stream.runCollect
        )
      )
      const watchers = yield* Effect.forEach(founders, (name) => start(at(name, collect)))
      yield* until(() => begunCount === founders.length)
      const keys = Array.from({ length: 96 }, (_, at) => `w/${at}`)
      const write = (some: Array<string>) =>
        Effect.forEach(some, (key) => put(key, "v".repeat(valueBytes)))
      yield* run(Effect.all([write(keys.slice(0, 48)), remove("t/7/token")]))
      const grants = Effect.all([
        add(tenant),
        put("u/a", ""),
        remove("u/a"),
        add(grantOf("u", "u/"))
      ])
      yield* run(Effect.all([write(keys.slice(48)), grants], { concurrency: 2 }))
      yield* run(put("w/last", ""))
      expect(yield* secret).toBe("Compacted")
      yield* mayRead.open
      for (const watcher of watchers)
        expect(yield* inTime(Fiber.join(watcher))).toEqual([...keys, "w/last"])
    })
  )

  it.effect("gets a mark from which it can resume, although its keys never change", () =>
    Effect.gen(function* () {
      const { add, at, run } = yield* withSecret()
      const marks = founders.map((): number | undefined => undefined)
      for (const [place, name] of founders.entries()) {
        const follow = Watch.use(({ changes }) =>
          Stream.runForEach(changes({ span: Span.only(text("idle")), marks: true }), (set) =>
            Effect.sync(() => {
              marks[place] = set.revision
            })
          )
        )
        yield* start(at(name, follow))
      }
      yield* until(() => !marks.includes(undefined))
      const { revision } = yield* run(remove("t/7/token"))
      yield* run(add(tenant))
      yield* until(() => marks.every((mark) => mark === revision))
    })
  )
})
