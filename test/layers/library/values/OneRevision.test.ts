/** The pages of a range show one revision, and fall back to the current state if the view ends (SPEC §2). */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as StateScrub from "../../../../src/layers/encryption/cleanup/StateScrub.ts"
import * as OneRevision from "../../../../src/layers/library/values/OneRevision.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import * as RangeView from "../../../../src/layers/store/RangeView.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { FreeSpace } from "../../../../src/services/storage/FreeSpace.ts"
import { KvStore, type RangeOptions } from "../../../../src/services/store/KvStore.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { put, text } from "../../../support/NodeCalls.ts"

const all = { span: Span.all }

/** Three keys at revision 3, which a follower serves in pages of one key. */
const setUp = Effect.gen(function* () {
  const fronted = yield* encrypted(11)
  const { at, followers, leader } = fronted
  const [name] = followers
  const range = (options: RangeOptions) =>
    inTime(
      at(
        name,
        KvStore.use((store) => store.range({ ...options, limit: 1 }))
      )
    )
  const write = inTime(at(leader, put("c", "new")))
  /** Runs `between` and a write after the first page. Returns the revisions of all pages. */
  const revisions = (between: Effect.Effect<unknown, unknown> = Effect.void) =>
    OneRevision.pages(range, all).pipe(
      Stream.mapEffect(({ revision }, index) =>
        Effect.as(index === 0 ? Effect.andThen(between, write) : Effect.void, revision)
      ),
      Stream.runCollect
    )
  return { ...fronted, name, range, revisions, write }
})

it.effect(
  "a paged range read returns all keys at a single revision despite concurrent writes, or no result if the node runs an earlier release",
  () =>
    Effect.gen(function* () {
      const { range, write } = yield* setUp
      const busy = (options: RangeOptions) => Effect.tap(range(options), () => write)
      const { entries, revision } = (yield* OneRevision.read(busy, all))!
      expect([revision, entries.map(({ value }) => Buffer.from(value)).join()]).toEqual([
        3,
        "A,B,C"
      ])
      expect((yield* OneRevision.read(busy, all))?.revision).toBe(6)
      const earlierRelease = (options: RangeOptions) => busy({ ...options, viewId: undefined })
      expect(yield* OneRevision.read(earlierRelease, all)).toBeUndefined()
    })
)

it.effect(
  "a paged range read in descending order returns all keys at a single revision despite concurrent writes",
  () =>
    Effect.gen(function* () {
      const { range, write } = yield* setUp
      const busy = (options: RangeOptions) =>
        Effect.tap(range({ ...options, reverse: true }), () => write)
      const { entries, revision } = (yield* OneRevision.read(busy, all))!
      expect([revision, entries.map(({ value }) => Buffer.from(value)).join()]).toEqual([
        3,
        "C,B,A"
      ])
    })
)

it.effect(
  "a node holds a fixed revision for at most eight paged range reads, two per client, and a finished read no longer counts",
  () =>
    Effect.gen(function* () {
      const { range, revisions } = yield* setUp
      const as = (pin: string) =>
        Effect.provideService(RequestCaller, { _tag: "Client", pin: pin as Pin })
      const hold = (viewId: string) => range({ ...all, limit: 1, viewId })
      yield* Effect.forEach("12", hold).pipe(as("a"))
      expect(yield* revisions().pipe(as("a"))).toEqual([3, 4, 4])
      expect(yield* revisions().pipe(as("b"))).toEqual([4, 4, 4])
      yield* Effect.forEach("34567", hold)
      yield* Stream.runHead(OneRevision.pages(range, all))
      expect(yield* revisions()).toEqual([5, 5, 5])
      yield* hold("8")
      expect(yield* revisions()).toEqual([6, 7, 7])
    })
)

it.effect.each([
  { pauseMillis: 1_000, mebibytes: 500, expected: [3, 3, 3] },
  { pauseMillis: 6_000, mebibytes: 15, expected: [3, 3, 3] },
  { pauseMillis: 6_000, mebibytes: 18, expected: [3, 4, 4] }
])(
  "a paged range read stays at one revision unless the reader pauses for seconds and the data files also grow past a limit: %j",
  ({ expected, mebibytes, pauseMillis }) =>
    Effect.gen(function* () {
      const { cluster, name, revisions } = yield* setUp
      const space = Context.get(cluster.services(name), FreeSpace)
      const grow = Effect.sync(() => Object.assign(space, { fileBytes: () => mebibytes * 2 ** 20 }))
      expect(yield* revisions(Effect.andThen(grow, inTime(Effect.sleep(pauseMillis))))).toEqual(
        expected
      )
    })
)

it.effect(
  "a paged range read stays at one revision while a full page crosses a link of 1 Mbit/s",
  () =>
    Effect.gen(function* () {
      const { at, leader, name, write } = yield* setUp
      for (const key of "01234") yield* inTime(at(leader, put(key, "x".repeat(1_040_000))))
      const read = (options: Partial<RangeOptions>) =>
        inTime(
          at(
            name,
            KvStore.use((store) => store.range({ ...all, limit: 10, viewId: "v", ...options }))
          )
        )
      const { continuation, revision } = yield* read({})
      yield* inTime(Effect.sleep(36_000))
      yield* write
      expect((yield* read({ continuation })).revision).toBe(revision)
    })
)

it.effect.each(["a stall", "a scrub", "low space"] as const)(
  "a paged range read no longer stays at its first revision if this happens between two of its pages: %s",
  (cause) =>
    Effect.gen(function* () {
      const { cluster, name, revisions } = yield* setUp
      const space = Context.get(cluster.services(name), FreeSpace)
      const remainingBytes = Math.floor(space.freeBytes() / 3)
      const event: Effect.Effect<unknown, unknown> = {
        "a stall": inTime(Effect.sleep(30_000)),
        "a scrub": inTime(cluster.on(name, StateScrub.renew(groupId))),
        "low space": Effect.sync(() => Object.assign(space, { freeBytes: () => remainingBytes }))
      }[cause]
      expect(yield* revisions(Effect.andThen(event, TestClock.adjust(200)))).toEqual([3, 4, 4])
      expect(yield* revisions()).toEqual([4, 4, 4])
    })
)

it.effect(
  "a node refuses to hold a fixed revision for a paged range read if that revision's DEK is not in the keystore",
  () =>
    Effect.gen(function* () {
      const { cluster, name } = yield* setUp
      const keystore = Context.get(cluster.services(name), Keystore)
      const opensWith = (get: typeof keystore.get) =>
        RangeView.make.pipe(
          Effect.flatMap(({ open }) => open("view", Span.all)),
          Effect.provideContext(
            Context.add(cluster.services(name), Keystore, { ...keystore, get })
          ),
          Effect.scoped,
          inTime
        )
      expect([yield* opensWith(keystore.get), yield* opensWith(() => undefined)]).toEqual([
        true,
        false
      ])
    })
)

it.effect("a stale paged range read returns all keys while a majority of the members is down", () =>
  Effect.gen(function* () {
    const { crash, followers, leader, range } = yield* setUp
    yield* Effect.forEach([leader, followers[1]], crash)
    expect((yield* OneRevision.read(range, { ...all, stale: true }))?.entries).toHaveLength(3)
  })
)

it.effect(
  "a paged range read gets the right value from another member if a follower's row is damaged",
  () =>
    Effect.gen(function* () {
      const { cluster, marks, name, range } = yield* setUp
      yield* cluster.on(name, flip("kv", "b"))
      const { entries } = (yield* OneRevision.read(range, all))!
      expect(Buffer.from(entries[1]!.value)).toEqual(text("B"))
      expect([...marks]).toEqual([name])
    })
)
