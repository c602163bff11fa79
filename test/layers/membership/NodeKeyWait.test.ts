/** SPEC §18: before a KEK is removed, the leader waits a limited time for new node keys to be recorded. */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { LogIndex, NodeName } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { PeerNotEncryptionCapable } from "../../../src/domain/membership/members/Errors.ts"
import type { Member } from "../../../src/domain/membership/members/Member.ts"
import * as NodeKeyWait from "../../../src/layers/membership/NodeKeyWait.ts"
import { CapabilityGate } from "../../../src/services/encryption/CapabilityGate.ts"
import { MemberKeyStatus, type StatusOf } from "../../../src/services/encryption/MemberKeyStatus.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { Sidecar } from "../../../src/services/replication/Sidecar.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"
import { identityOf } from "../../support/NodeIdentities.ts"

const [oldPin, newPin] = [identityOf(1).pin, identityOf(2).pin]
const rowsWith = (...pins: ReadonlyArray<string>) => ({
  members: pins.map((pin, at) => ({ id: at + 1, nodeName: `n${at + 1}`, pin }) as Member),
  appliedIndex: 9
})
const hasNewKey = { pinOf: () => Effect.succeed(newPin) }

it.effect("a KEK change waits until every member's new node key is recorded", () =>
  Effect.gen(function* () {
    let rows = rowsWith(newPin, oldPin)
    const wait = yield* Effect.forkChild(NodeKeyWait.untilApplied(hasNewKey, () => rows))
    yield* TestClock.adjust(1_000)
    assert.isUndefined(wait.pollUnsafe())
    rows = rowsWith(newPin, newPin)
    yield* TestClock.adjust(1_000)
    assert.strictEqual(wait.pollUnsafe()?._tag, "Success")
  })
)

const statusWith =
  (fields: { appliedIndex?: number; isPast?: boolean; isKeyChangePending?: true }): StatusOf =>
  () => {
    const { appliedIndex = 9, isPast = true, ...rest } = fields
    const kek = { slots: [], index: 5 as LogIndex, isPast }
    return Effect.succeed({ appliedIndex: appliedIndex as LogIndex, kek, ...rest })
  }

/** Builds the waits of a leader whose two members are recorded with this pin. */
const waitsWith = (pin: string, gate: Pick<CapabilityGate["Service"], "pinOf"> = hasNewKey) =>
  Effect.provide(NodeKeyWait.make, [
    Layer.succeed(AppliedState, {
      members: { byId: new Map(rowsWith(pin, pin).members.entries()), level: Level.sealedNodeKeys },
      position: { index: 9 }
    } as never),
    Layer.mock(CapabilityGate, gate),
    Layer.succeed(NodeIdentity, { sealing: {} } as never),
    Layer.succeed(Sidecar, { state: () => ({ storageEnvelopeIndex: 3 }) } as never)
  ])

for (const [title, pin, statusOf] of [
  ["has a new node key that is never recorded", oldPin, statusWith({})],
  ["has not generated its new node key", newPin, statusWith({ isPast: false })],
  ["has not applied the other members' new node keys", newPin, statusWith({ appliedIndex: 8 })],
  ["would lose the new pins in a crash", newPin, statusWith({ isKeyChangePending: true })],
  ["sends no status", newPin, () => Effect.undefined]
] as const) {
  it.effect(
    `a KEK removal is refused, and the result of a KEK change lists a member in \`waitsFor\`, if that member ${title}`,
    () =>
      Effect.gen(function* () {
        const { after, requireEnded } = yield* waitsWith(pin)
        const waits = yield* Effect.all(
          [Effect.flip(requireEnded), after(Effect.succeed({ level: 11 }))],
          {
            concurrency: 2
          }
        ).pipe(Effect.provideService(MemberKeyStatus, statusOf), Effect.forkChild)
        yield* TestClock.adjust(NodeKeyWait.waitMillisMax)
        const [refusal, result] = yield* Fiber.join(waits)
        assert.include(refusal.message, "has not ended on n1, n2")
        assert.deepStrictEqual<object>(result, { level: 11, waitsFor: ["n1", "n2"] })
      })
  )
}

it.effect(
  "the result of a KEK change has no `waitsFor` if every member already has its new node key",
  () =>
    Effect.gen(function* () {
      const { after } = yield* waitsWith(newPin)
      const change = after(Effect.succeed({ level: 11 }))
      const result = yield* Effect.provideService(change, MemberKeyStatus, statusWith({}))
      assert.deepStrictEqual(result, { level: 11 })
    })
)

it.effect(
  "a KEK change reports an unreachable member at once, instead of waiting for that member's new node key",
  () =>
    Effect.gen(function* () {
      const reason = { _tag: "Unreachable", detail: "noConnection" } as const
      const node = { nodeName: "n1" as NodeName, reason }
      const { after, requireEnded } = yield* waitsWith(newPin, {
        pinOf: ({ nodeName }) =>
          nodeName === "n1"
            ? Effect.fail(new PeerNotEncryptionCapable(node))
            : Effect.succeed(newPin)
      })
      assert.deepStrictEqual((yield* Effect.flip(requireEnded)).nodes, [node])
      assert.deepStrictEqual((yield* after(Effect.succeed({}))).waitsFor, [node.nodeName])
    })
)
