/** SPEC §18: changes the KEKs of a cluster of one node, and restarts the node with each KEK. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { DataKey, KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../../src/domain/encryption/Errors.ts"
import * as SlottedDek from "../../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../../../src/domain/Ids.ts"
import * as KekProviderEnvironment from "../../../../src/layers/encryption/keys/KekProviderEnvironment.ts"
import * as KeystoreSlots from "../../../../src/layers/encryption/keys/KeystoreSlots.ts"
import * as SlotChange from "../../../../src/layers/encryption/keys/SlotChange.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready, status } from "../../../support/NodeCalls.ts"

const kekOf = (byte: number) => new KeyEncryptionKey(new Uint8Array(32).fill(byte))
const slotOf = (name: string, byte: number, kind: "node" | "recovery" = "node") => ({
  ...{ name, kind, publicKey: kekOf(byte).slotKey }
})

/** The source of the node's KEK. `asked` counts how often the node has read it. */
class Place {
  asked = 0
  byte: number
  /** Runs at each read, to delay it or to make it fail. */
  onRead: Effect.Effect<void, KekUnavailable> = Effect.void
  constructor(byte: number) {
    this.byte = byte
  }
  readonly layer = Layer.succeed(KekProvider, {
    source: "a place",
    load: Effect.suspend(() => {
      this.asked += 1
      return Effect.as(this.onRead, kekOf(this.byte))
    })
  })
}

const admin = <A, E>(call: (admin: EncryptionAdmin["Service"]) => Effect.Effect<A, E>) =>
  Effect.flatMap(EncryptionAdmin, call)
const add = (...args: Parameters<typeof slotOf>) => admin(({ addSlot }) => addSlot(slotOf(...args)))
const remove = (...names: ReadonlyArray<string>) => admin(({ removeSlots }) => removeSlots(names))
const slots = Effect.map(status, ({ kek }) => kek?.slots.map(({ name }) => name))
const exposed = Effect.map(status, ({ keys }) =>
  keys.filter(({ isExposed }) => isExposed).map(({ id }) => id)
)

const sealingReady = Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
const opened = Effect.andThen(ready, sealingReady)

const sealed = Effect.gen(function* () {
  yield* ready
  yield* enableStorage
  yield* sealingReady
  yield* cutOver
  yield* put("k", "before")
})

describe("KEK slots, one for each KEK that can unwrap the DEKs", () => {
  it.effect(
    "a node can start with an added KEK, both before and after the first KEK is removed",
    () => {
      const disk = new MemoryDisk()
      const place = new Place(1)
      const node = (seed: number) => memoryNode({ disk, seed, kek: place.layer })
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          yield* sealed
          expect(yield* slots).toEqual(["kek"])
          expect(yield* add("2027", 2)).toMatchObject({ wasAlreadyThere: false })
          expect(yield* add("2027", 2)).toMatchObject({ wasAlreadyThere: true })
          expect(yield* add("safe", 9, "recovery")).toMatchObject({ wasAlreadyThere: false })
          expect(place.asked, "the source is asked once, at start").toBe(1)
        }).pipe(Effect.provide(node(1)))
        for (const [byte, name] of [
          [2, "2027"],
          [9, "safe"],
          [1, "kek"]
        ] as const) {
          place.byte = byte
          yield* Effect.gen(function* () {
            yield* opened
            expect(yield* get("k")).toBe("before")
            expect((yield* status).kek?.own).toBe(name)
          }).pipe(Effect.provide(node(10 + byte)))
        }
        yield* Effect.gen(function* () {
          yield* opened
          const old = (yield* status).keys.map(({ id }) => id)
          // The KEK that the node would restart with is in the slot that is being removed.
          expect(yield* Effect.flip(remove("kek"))).toMatchObject({
            _tag: "SlotNeeded",
            nodes: [{ nodeName: "n1", reason: { _tag: "KeyNotHeld" } }]
          })
          expect(yield* slots).toEqual(["kek", "2027", "safe"])
          place.byte = 2
          expect(yield* remove("kek")).toMatchObject({ removed: ["kek"] })
          expect(yield* slots).toEqual(["2027", "safe"])
          expect(yield* exposed, "whoever had the first KEK knows these").toEqual(old)
          const { keys } = yield* status
          expect(keys.filter(({ isActive }) => isActive).map(({ id }) => old.includes(id))).toEqual(
            [...[false, false]]
          )
          yield* sealingReady
          yield* sealingReady
          yield* put("k", "after")
          expect(yield* remove("kek"), "again it does nothing").toMatchObject({ removed: [] })
          expect((yield* status).keys).toHaveLength(keys.length)
        }).pipe(Effect.provide(node(20)))
        place.byte = 1
        expect(yield* Effect.flip(Effect.provide(ready, node(30)))).toMatchObject({
          _tag: "KekMismatch"
        })
        place.byte = 9
        yield* Effect.gen(function* () {
          yield* ready
          expect(yield* get("k")).toBe("after")
        }).pipe(Effect.provide(node(31)))
      })
    }
  )

  it.effect(
    "adding a duplicate, an unusable key or too many slots is refused, and so is removing the last slot for nodes",
    () => {
      const place = new Place(1)
      return Effect.gen(function* () {
        yield* ready
        expect(yield* Effect.flip(add("a", 2))).toMatchObject({ _tag: "EncryptionNotBootstrapped" })
        yield* enableStorage
        const refusal = (call: ReturnType<typeof add>) => Effect.flip(call)
        expect(yield* refusal(add("kek", 2))).toMatchObject({ reason: "nameTaken" })
        expect(yield* refusal(add("b", 1))).toMatchObject({ slotName: "kek", reason: "keyTaken" })
        const none = { name: "c", kind: "node", publicKey: "00".repeat(32) } as const
        expect(yield* Effect.flip(admin(({ addSlot }) => addSlot(none)))).toMatchObject({
          reason: "unusable"
        })
        yield* add("safe", 9, "recovery")
        expect(yield* Effect.flip(remove("kek"))).toMatchObject({ reason: "lastSlot" })
        for (let byte = 10; byte < 16; byte++) yield* add(`s${byte}`, byte)
        expect(yield* refusal(add("d", 20))).toMatchObject({ reason: "tooMany" })
        yield* put("k", "1")
        expect(yield* get("k")).toBe("1")
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: place.layer })))
    }
  )

  it.effect("two slots that are added concurrently are both kept", () => {
    const place = new Place(1)
    return Effect.gen(function* () {
      yield* sealed
      yield* Effect.all(
        [add("a", 2), add("b", 3), admin(({ rotateDek }) => rotateDek({ purpose: "storage" }))],
        {
          concurrency: "unbounded"
        }
      )
      expect((yield* slots)?.toSorted()).toEqual(["a", "b", "kek"])
      place.byte = 3
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: place.layer })))
  })
})

it("a node with two KEKs reports the slot of the KEK that it read last", () => {
  const [old, next] = [kekOf(1), kekOf(2)]
  const slots = [slotOf("kek", 1), slotOf("2027", 2)]
  const identity = {
    id: 7 as KeyId,
    purpose: "storage",
    clusterId: "ab".repeat(16) as ClusterId
  } as const
  const dek = new DataKey(identity, Buffer.alloc(32, 3))
  const wrapped = SlottedDek.seal({ slots, isExposed: false }, dek)
  const ownOf = (keks: ReadonlyArray<KeyEncryptionKey>) =>
    KeystoreSlots.make({ keks: () => keks, held: () => dek, draw: () => dek }).own(wrapped)?.name
  expect([ownOf([old]), ownOf([next, old])]).toEqual(["kek", "2027"])
})

describe("removing a KEK slot makes the node read its KEK source again", () => {
  const failure = new KekUnavailable({ source: "a place", reason: "unreachable" })
  for (const [title, byte, onRead, reason] of [
    ["returns the KEK that is being removed", 2, Effect.void, "KeyNotHeld"],
    ["fails", 1, Effect.fail(failure), "KekMissing"],
    ["never answers", 1, Effect.never, "KekMissing"]
  ] as const) {
    it.effect(`and is refused unless that yields a remaining KEK: the source ${title}`, () => {
      const place = new Place(1)
      return Effect.gen(function* () {
        yield* sealed
        yield* add("next", 2)
        place.byte = byte
        place.onRead = onRead
        const removal = yield* Effect.forkChild(Effect.flip(remove("next")))
        while (removal.pollUnsafe() === undefined) yield* TestClock.adjust(1_000)
        expect(yield* Fiber.join(removal)).toMatchObject({ nodes: [{ reason: { _tag: reason } }] })
        expect(yield* slots).toEqual(["kek", "next"])
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: place.layer })))
    })
  }
})

it.effect(
  "a KEK slot can be removed if the node's KEK comes from an environment variable, which can be read only once",
  () => {
    const environment = {
      KEK: Buffer.from(Array.from({ length: 32 }, (_, at) => 7 * at)).toString("base64")
    }
    const kek = KekProviderEnvironment.layer({ variable: "KEK", environment })
    return Effect.gen(function* () {
      yield* sealed
      yield* add("next", 2)
      expect(yield* remove("next")).toMatchObject({ removed: ["next"] })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek })))
  }
)

it.effect(
  "if the removal of a KEK slot is interrupted, the leader still rotates the active DEKs that the removed KEK could unwrap",
  () =>
    Effect.gen(function* () {
      yield* sealed
      yield* add("leaked", 2)
      const { fingerprint } = yield* status
      const isUnfinished = Effect.map(status, ({ keys }) =>
        keys.some((key) => key.isActive && key.isExposed)
      )
      const removal = yield* Effect.forkChild(remove("leaked"))
      while ((yield* slots)?.length === 2) yield* Effect.yieldNow
      yield* Fiber.interrupt(removal)
      expect(yield* isUnfinished).toBe(true)
      yield* TestClock.adjust("10 seconds")
      expect(yield* isUnfinished).toBe(false)
      expect((yield* status).fingerprint).not.toBe(fingerprint)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: new Place(1).layer })))
)

it.effect(
  "removing a KEK slot fails at a leader that is cut off from its followers, even if that leader has no such slot",
  () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* elected()
      yield* inTime(cluster.on(leader, enableStorage))
      const isRefused = inTime(Effect.isFailure(cluster.on(leader, remove("absent"))))
      expect(yield* isRefused).toBe(false)
      cluster.network.fate = () => []
      expect(yield* isRefused).toBe(true)
    })
)

it.effect(
  "removing a KEK slot fails with SlotNeeded if the node cannot seal its node key for the remaining slots",
  () =>
    Effect.gen(function* () {
      yield* Effect.andThen(sealed, add("next", 2))
      const sealing = {
        isSealedFor: () => false,
        knownBy: () => {},
        newestPin: () => undefined,
        seal: () => Effect.fail(new Error("the disk is full"))
      }
      const { removeSlots } = yield* SlotChange.make(yield* EncryptionAdmin, { sealing } as never)
      expect(yield* Effect.flip(removeSlots(["next"]))).toMatchObject({
        _tag: "SlotNeeded",
        isKeyChangePending: true
      })
      expect(yield* slots).toEqual(["kek", "next"])
    }).pipe(Effect.scoped, Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)
