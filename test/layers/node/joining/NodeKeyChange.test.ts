/** SPEC §9: when a member seals its key, and when the leader asks a member for its pin. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as NodeKeyChange from "../../../../src/layers/node/joining/NodeKeyChange.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import { CapabilityGate } from "../../../../src/services/encryption/CapabilityGate.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { Transport } from "../../../../src/services/replication/Transport.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"

const [oldPin, newPin, otherPin] = ["a", "b", "c"].map((digit) => digit.repeat(64) as Pin)
const member = { id: 2, nodeName: "n2", pin: oldPin } as Member

/** Member 1 leads, and has one peer. */
const start = Effect.gen(function* () {
  const world = {
    announcedPin: oldPin,
    answeredPin: oldPin,
    askedCount: 0,
    rewrappedIndex: 5,
    disk: Latch.makeUnsafe(true),
    /** The rewrap that the key file is sealed for, which also stands for the key. */
    sealedFor: 0,
    announced: [] as Array<number>
  }
  const sealing = {
    knownBy: () => {},
    newestPin: () => world.sealedFor,
    seal: (_: unknown, wrapped: number) =>
      Effect.sync(() => {
        world.sealedFor = wrapped
      })
  }
  const services = Layer.mergeAll(
    NodeConfigLive.layer(),
    Layer.succeed(AppliedState, {
      members: { byId: new Map([[member.id, member]]), level: Level.sealedNodeKeys }
    } as never),
    Layer.succeed(Boot, { memberId: 1 } as never),
    Layer.succeed(NodeIdentity, { sealing } as never),
    Layer.succeed(RaftEngine, { status: () => ({ role: "Leader" }) } as never),
    Layer.succeed(StateStore, { flush: world.disk.await } as never),
    Layer.succeed(Sidecar, {
      state: () => {
        const { rewrappedIndex } = world
        return { storageEnvelopeIndex: 3, rewrappedIndex, keys: [{ wrapped: rewrappedIndex }] }
      }
    } as never),
    Layer.succeed(Transport, {
      announceKey: () => world.announced.push(world.sealedFor),
      connections: () => [{ peer: 2, isConnected: true, announcedPin: world.announcedPin }]
    } as never),
    Layer.mock(CapabilityGate, {
      pinOf: () =>
        Effect.sync(() => {
          world.askedCount += 1
          return world.answeredPin!
        })
    })
  )
  const change = yield* Effect.provide(NodeKeyChange.make, services)
  yield* TestClock.adjust(10_000)
  return { ...change, world }
})

it.effect(
  "the leader asks a member for its new node key only after the member announces one, and trusts the answer, not the announcement",
  () =>
    Effect.gen(function* () {
      const { newestPinOf, world } = yield* start
      assert.strictEqual(world.askedCount, 0)
      world.announcedPin = otherPin
      yield* TestClock.adjust(5_000)
      assert.isUndefined(newestPinOf(member))
      world.answeredPin = newPin
      yield* TestClock.adjust(5_000)
      assert.strictEqual(newestPinOf(member), newPin)
      assert.isUndefined(newestPinOf({ ...member, pin: otherPin! }), "the answer is outdated")
    })
)

it.effect(
  "a member seals and announces its node key after a KEK change only once that change is on its disk",
  () =>
    Effect.gen(function* () {
      const { world } = yield* start
      yield* world.disk.close
      world.rewrappedIndex = 9
      yield* TestClock.adjust(5_000)
      assert.strictEqual(world.sealedFor, 5)
      yield* world.disk.open
      yield* TestClock.adjust(5_000)
      assert.deepStrictEqual(world.announced, [5, 9])
    })
)
