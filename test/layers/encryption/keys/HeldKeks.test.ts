/** SPEC §4: which KEKs from its source a node keeps in memory. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { DataKey, KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../../src/domain/encryption/Errors.ts"
import * as SlottedDek from "../../../../src/domain/encryption/SlottedDek.ts"
import * as WrappedDek from "../../../../src/domain/encryption/WrappedDek.ts"
import type { ClusterId, KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import * as HeldKeks from "../../../../src/layers/encryption/keys/HeldKeks.ts"
import * as KekSourceCheck from "../../../../src/layers/encryption/keys/KekSourceCheck.ts"
import type { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"

const kekOf = (byte: number) => new KeyEncryptionKey(new Uint8Array(32).fill(byte))
const identity = {
  id: 1 as KeyId,
  purpose: "raft",
  clusterId: "ab".repeat(16) as ClusterId
} as const

it.effect(
  "a node keeps its first KEK in memory, however often the KEK source returns a new one",
  () =>
    Effect.gen(function* () {
      let byte = 1
      const load = Effect.sync(() => kekOf(byte++))
      const keks = yield* HeldKeks.make({ source: "a place", load })
      const ofNobody = WrappedDek.wrap(kekOf(99), new DataKey(identity, new Uint8Array(32).fill(5)))
      for (let attempt = 0; attempt < 10; attempt++) {
        const { mismatched } = yield* keks.unwrap([{ ...identity, wrapped: ofNobody }])
        expect(mismatched).toEqual([1])
      }
      expect(keks.all().at(-1)?.slotKey).toBe(kekOf(1).slotKey)
      expect(keks.all()[0]?.slotKey).toBe(kekOf(11).slotKey)
      expect(keks.all()).toHaveLength(4)
    })
)

it.effect(
  "concurrent calls that unwrap a DEK wrapped by a new KEK all succeed once the KEK source returns that KEK",
  () =>
    Effect.gen(function* () {
      let byte = 1
      const load = Effect.andThen(
        Effect.yieldNow,
        Effect.sync(() => kekOf(byte))
      )
      const keks = yield* HeldKeks.make({ source: "a place", load })
      byte = 2
      const wrapped = WrappedDek.wrap(kekOf(2), new DataKey(identity, new Uint8Array(32).fill(5)))
      const unwrap = keks.unwrap([{ ...identity, wrapped }])
      const each = yield* Effect.all([unwrap, unwrap, unwrap], { concurrency: "unbounded" })
      expect(each.map(({ mismatched }) => mismatched)).toEqual([[], [], []])
    })
)

it.effect(
  "if the KEK source returns a new KEK, a running node can unwrap DEKs with both the new KEK and the old KEK",
  () =>
    Effect.gen(function* () {
      let byte = 1
      const keks = yield* HeldKeks.make({ source: "a place", load: Effect.sync(() => kekOf(byte)) })
      const slots = [1, 2].map((each) => ({
        ...{ name: `${each}`, kind: "node", publicKey: kekOf(each).slotKey }
      })) as Array<SlottedDek.Slotted["slots"][number]>
      const dek = new DataKey(identity, new Uint8Array(32).fill(5))
      const sealedFor = (some: typeof slots) =>
        SlottedDek.seal({ slots: some, isExposed: false }, dek)
      const opening = (some: typeof slots) =>
        Effect.map(keks.opening(sealedFor(some)), (matching) =>
          matching.map(({ slotKey }) => slotKey)
        )
      expect(yield* opening(slots)).toEqual([kekOf(1).slotKey])
      byte = 2
      expect(yield* opening(slots)).toEqual([kekOf(2).slotKey, kekOf(1).slotKey])
      // The first KEK stays in memory, but proves nothing for a file that it does not open.
      expect(yield* opening(slots.slice(1))).toEqual([kekOf(2).slotKey])
      expect(yield* keks.opening(WrappedDek.wrap(kekOf(1), dek))).toHaveLength(1)
    })
)

const dek = new DataKey(identity, new Uint8Array(32).fill(5))
const slotOf = (byte: number, kind: "node" | "recovery" = "node") => ({
  name: `kek${byte}`,
  kind,
  publicKey: kekOf(byte).slotKey
})
const rowFor = (...slots: ReadonlyArray<ReturnType<typeof slotOf>>) => ({
  ...identity,
  createdIndex: 1 as LogIndex,
  wrapped: SlottedDek.seal({ slots, isExposed: false }, dek)
})

/** A provider that returns `first` once, and `later` from then on. */
const counted = (first: number | undefined, later: number | undefined) => {
  const reads = { count: 0 }
  const load = Effect.sync(() => {
    const byte = reads.count++ === 0 ? first : later
    return byte === undefined ? undefined : kekOf(byte)
  })
  return { provider: { source: "a place", load }, reads }
}

describe("a node does not read its KEK source again", () => {
  it.effect("if it holds the KEK of every slot for nodes", () =>
    Effect.gen(function* () {
      const { provider, reads } = counted(1, 1)
      const keks = yield* HeldKeks.make(provider)
      const opening = yield* keks.opening(rowFor(slotOf(1), slotOf(2, "recovery")).wrapped)
      expect([opening.length, reads.count]).toEqual([1, 1])
    })
  )

  it.effect("if it started without a KEK", () =>
    Effect.gen(function* () {
      const { provider, reads } = counted(undefined, 1)
      const keks = yield* HeldKeks.make(provider)
      yield* keks.opening(rowFor(slotOf(1)).wrapped)
      yield* keks.unwrap([rowFor(slotOf(1))])
      expect([keks.all(), reads.count]).toEqual([[], 1])
    })
  )

  it.effect("if its predecessor in the process has left its KEKs", () =>
    Effect.gen(function* () {
      const { provider, reads } = counted(1, 1)
      const start = Effect.provideService(HeldKeks.make(provider), HeldKeks.Carried, {})
      yield* Effect.andThen(start, start)
      expect(reads.count).toBe(1)
    })
  )
})

it.effect(
  "a node keeps its KEK, but could not restart, if its source no longer returns a KEK",
  () =>
    Effect.gen(function* () {
      const keks = yield* HeldKeks.make(counted(1, undefined).provider)
      const refusal = yield* Effect.flip(keks.unwrapFromSource([rowFor(slotOf(1))]))
      expect([refusal.reason, keks.all().length]).toEqual(["notConfigured", 1])
    })
)

describe("the check of a KEK source (SPEC §17)", () => {
  type Peek = NonNullable<KekProvider["Service"]["peek"]>
  const source = "a place"
  const keys = [rowFor(slotOf(1))]
  const holding = (byte: number): Peek => Effect.sync(() => ({ kek: kekOf(byte) }))
  const failing = (reason: KekUnavailable["reason"]): Peek =>
    Effect.fail(new KekUnavailable({ source, reason }))

  /** Returns the verdict on the last of these readings. */
  const verdictOf = Effect.fnUntraced(function* (
    ...readings: ReadonlyArray<readonly [Peek, Readonly<typeof keys>]>
  ) {
    let current = holding(1)
    const provider = { source, load: Effect.succeed(kekOf(1)), peek: Effect.suspend(() => current) }
    const check = KekSourceCheck.make(provider, yield* HeldKeks.make(provider))!
    const verdicts = yield* Effect.forEach(readings, ([peek, rows]) => {
      current = peek
      return check(rows)
    })
    return verdicts.at(-1)
  })

  it.effect("is off unless `peek` shows a loaded KEK that can change", () =>
    Effect.gen(function* () {
      const provider = { source, load: Effect.succeed(kekOf(1)), peek: holding(1) }
      for (const change of [{ isFixed: true }, { load: Effect.undefined }, { peek: holding(2) }]) {
        const changed = { ...provider, ...change }
        expect(KekSourceCheck.make(changed, yield* HeldKeks.make(changed))).toBeUndefined()
      }
    })
  )

  it.effect("gives no verdict unless two readings are equal", () =>
    Effect.gen(function* () {
      const refusal = new KekUnavailable({ source, reason: "unreadable" })
      const refused = Effect.succeed({ kek: kekOf(1), refusal })
      const verdicts = yield* Effect.all([
        verdictOf([holding(2), keys]),
        verdictOf([holding(2), keys], [holding(3), keys]),
        verdictOf([holding(2), keys], [holding(2), [...keys]]),
        verdictOf([failing("missing"), keys], [failing("wrongSize"), keys]),
        verdictOf([refused, keys], [failing("unreadable"), keys]),
        verdictOf([failing("unreadable"), keys], [refused, keys])
      ])
      expect(verdicts.filter((verdict) => verdict !== undefined)).toEqual([])
    })
  )

  it.effect.each([
    ["the right KEK", holding(1), keys, {}],
    ["a wrong KEK", holding(2), keys, { mismatch: expect.stringContaining("a KEK that cannot") }],
    ["no KEK", failing("wrongSize"), keys, { mismatch: expect.stringContaining("no KEK") }],
    ["a missing file", failing("missing"), keys, { problem: "a place: missing" }],
    ["an unreadable file", failing("unreadable"), keys, { problem: "a place: unreadable" }],
    ["DEKs of another keystore", holding(2), [rowFor(slotOf(3))], {}]
  ] as const)("judges two readings with %s", ([, peek, rows, verdict]) =>
    Effect.map(verdictOf([peek, rows], [peek, rows]), (found) => expect(found).toEqual(verdict))
  )
})
