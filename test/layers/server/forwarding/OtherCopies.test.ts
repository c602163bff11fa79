/** A read that meets damage is answered by another member (SPEC §26). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { Pin, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Replica } from "../../../../src/services/store/Replica.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { put, text } from "../../../support/NodeCalls.ts"

const key = text("b")
const valueIn = (answer: unknown) => {
  const result = Result.getOrThrow(KvResult.decode(answer as Uint8Array))
  return result._tag === "Found" ? result.found.value : undefined
}

type Read = (stale: boolean) => Effect.Effect<Uint8Array | undefined, unknown, KvStore | Replica>
const reads: Record<string, Read> = {
  get: (stale) =>
    KvStore.use(({ get }) => Effect.map(get(key, { stale }), (found) => found?.value)),
  withExpiry: (stale) =>
    KvStore.use(({ get }) =>
      Effect.map(get(key, { stale, withExpiry: true }), (found) =>
        found?.lease === null ? found.value : undefined
      )
    ),
  range: (stale) =>
    KvStore.use(({ range }) =>
      Effect.map(range({ span: Span.all, limit: 9, stale }), ({ entries }) => entries[1]?.value)
    ),
  reverse: (stale) =>
    KvStore.use(({ range }) =>
      Effect.map(
        range({ span: Span.all, limit: 9, continuation: text("c"), reverse: true, stale }),
        ({ entries }) => entries[0]?.value
      )
    ),
  frame: (stale) =>
    KvStore.use(({ together }) =>
      Effect.flatMap(together!.getAll([text("a"), key], { stale }), ([, answer]) =>
        answer instanceof Error ? Effect.fail(answer) : Effect.succeed(valueIn(answer))
      )
    ),
  "frame withExpiry": (stale) =>
    KvStore.use(({ together }) =>
      Effect.flatMap(together!.getAll([key], { stale, withExpiry: true }), ([answer]) => {
        if (answer instanceof Error) return Effect.fail(answer)
        const found = Result.getOrThrow(KvFrame.decodeFound(answer!))
        return Effect.succeed(found?.lease === null ? found.value : undefined)
      })
    ),
  txn: () =>
    KvStore.use(({ txn }) =>
      Effect.map(
        txn({ compares: [], onSuccess: [{ _tag: "Get", key }], onFailure: [] }),
        ({ results: [result] }) => (result?._tag === "Found" ? result.found.value : undefined)
      )
    ),
  replica: (stale) =>
    Replica.use(({ read }) =>
      Effect.map(read(Command.encode({ _tag: "Get", key }), { stale }), valueIn)
    )
}

describe.each([11, 12])("when a member's stored data is damaged (cluster level %i)", (level) => {
  it.effect(
    "every kind of read gets the value from a member with an intact copy, and fails with ValueCorrupted if no member has one",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader, marks } = yield* encrypted(level)
        for (const name of [leader, followers[0]]) {
          yield* cluster.on(name, flip("kv", "b"))
          for (const [kind, read] of Object.entries(reads)) {
            for (const stale of [false, true]) {
              marks.clear()
              expect(Buffer.from((yield* inTime(at(name, read(stale))))!), kind).toEqual(text("B"))
              expect([marks.has(name), marks.has(followers[1])], kind).toEqual([true, false])
            }
          }
        }
        yield* cluster.on(followers[1], flip("kv", "b"))
        for (const read of Object.values(reads)) {
          expect(yield* inTime(Effect.flip(at(leader, read(false))))).toMatchObject({
            _tag: "ValueCorrupted"
          })
        }
      })
  )

  it.effect("a frame with memory for one value gets only one value from another member", () =>
    Effect.gen(function* () {
      const { at, cluster, leader } = yield* encrypted(level)
      yield* cluster.on(leader, flip("kv", "b"))
      const room = { takeNow: () => false, take: () => Effect.void, settle: () => {} }
      const read = KvStore.use(({ together }) => together!.getAll([key, key], { room }))
      const [first, second] = yield* inTime(at(leader, read))
      expect([Buffer.from(valueIn(first)!), second]).toEqual([text("B"), undefined])
    })
  )

  it.effect(
    "a `keysOnly` range read also detects a damaged value, and falls back to another member",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader, marks } = yield* encrypted(level)
        const read = KvStore.use(({ range }) => range({ span: Span.all, limit: 2, keysOnly: true }))
        yield* cluster.on(leader, flip("kv", "b"))
        const { entries } = yield* inTime(at(leader, read))
        expect(entries.map(({ value }) => value.length)).toEqual([0, 0])
        expect(marks.has(leader)).toBe(true)
        for (const name of followers) yield* cluster.on(name, flip("kv", "b"))
        expect(yield* inTime(Effect.flip(at(leader, read)))).toMatchObject({
          _tag: "ValueCorrupted"
        })
      })
  )

  it.effect(
    "the member that serves the read from its intact copy checks the access of the original caller",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers } = yield* encrypted(level)
        const read = Effect.provideService(reads.get!(true), RequestCaller, {
          _tag: "Client",
          pin: "ab".repeat(32) as Pin
        })
        yield* cluster.on(followers[0], flip("kv", "b"))
        const outcome = yield* inTime(at(followers[0], Effect.catchDefect(read, Effect.succeed)))
        expect(outcome).toMatchObject({ _tag: "AccessDenied" })
      })
  )

  it.effect(
    "a watch gets every change once if one member's history is damaged, and fails if all members' histories are",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader, marks } = yield* encrypted(level)
        const damage = (name: string) => {
          const { feed, revision } = cluster.applier(name)
          feed.restart((revision + 1) as Revision)
          return cluster.on(name, flip("history", "b"))
        }
        const watch = Watch.use(({ changes }) =>
          changes({ span: Span.all, from: 1 as Revision }).pipe(
            Stream.tap(({ revision }) => (revision === 3 ? put("d", "D") : Effect.void)),
            Stream.map(({ changes }) => changes.map(({ key }) => Buffer.from(key)).join()),
            Stream.take(4),
            Stream.runCollect
          )
        )
        yield* damage(leader)
        expect(yield* inTime(at(leader, watch))).toEqual([..."abcd"])
        expect([...marks]).toEqual([leader])
        yield* Effect.forEach(followers, damage)
        expect(yield* inTime(Effect.flip(at(leader, watch)))).toMatchObject({
          _tag: "ValueCorrupted"
        })
      })
  )
})

it.effect("another member's copy may take as long as the largest answer on the slowest link", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, leader, members } = yield* encrypted(12)
    const transferMillis = Limits.answerBytesMax / Limits.linkBytesPerMilliMin
    let askedCount = 0
    for (const name of followers) {
      const { id } = cluster.engine(name).status()
      const node = members.at(id)!
      const KvGet = (payload: Parameters<typeof node.KvGet>[0]) => {
        askedCount += 1
        return Effect.delay(node.KvGet(payload), transferMillis)
      }
      members.join(id, { ...node, KvGet } as typeof node)
    }
    yield* cluster.on(leader, flip("kv", "b"))
    const value = yield* inTime(at(leader, reads.get!(false)), 2 * transferMillis)
    expect([Buffer.from(value!), askedCount]).toEqual([text("B"), 1])
  })
)
