/** SPEC §4: which KEKs from its source a node keeps in memory. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import * as WrappedDek from "../../../src/domain/encryption/WrappedDek.ts"
import type { ClusterId, KeyId } from "../../../src/domain/Ids.ts"
import * as HeldKeks from "../../../src/layers/encryption/HeldKeks.ts"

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
