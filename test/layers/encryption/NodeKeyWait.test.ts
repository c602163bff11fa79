/** SPEC §18: before a KEK is removed, the leader waits a limited time for new node keys to be recorded. */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import type { LogIndex, NodeName } from "../../../src/domain/Ids.ts"
import { PeerNotEncryptionCapable } from "../../../src/domain/members/Errors.ts"
import type { Member } from "../../../src/domain/members/Member.ts"
import * as NodeKeyWait from "../../../src/layers/encryption/NodeKeyWait.ts"
import { MemberKeyStatus, type StatusOf } from "../../../src/services/encryption/MemberKeyStatus.ts"
import { identityOf } from "../../support/NodeIdentities.ts"

const [oldPin, newPin] = [identityOf(1).pin, identityOf(2).pin]
const rowsWith = (...pins: ReadonlyArray<string>) => ({
  members: pins.map((pin, at) => ({ id: at + 1, nodeName: `n${at + 1}`, pin }) as Member),
  rewrappedIndex: 5,
  appliedIndex: 9
})
const hasNewKey = { pinOf: () => Effect.succeed(newPin) }

it.effect("waits until every member's new key is recorded", () =>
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

for (const [title, pin, appliedIndex, isPast] of [
  ["has a key that is never recorded", oldPin, 9, true],
  ["has not generated its new key", newPin, 9, false],
  ["has not applied the new keys of the others", newPin, 8, true]
] as const) {
  it.effect(`refuses the removal if a member ${title}`, () =>
    Effect.gen(function* () {
      const kek = { slots: [], index: 5 as LogIndex, isPast }
      const statusOf: StatusOf = () =>
        Effect.succeed({ appliedIndex: appliedIndex as LogIndex, kek })
      const wait = yield* NodeKeyWait.untilApplied(hasNewKey, () => rowsWith(pin)).pipe(
        Effect.provideService(MemberKeyStatus, statusOf),
        Effect.flip,
        Effect.forkChild
      )
      yield* TestClock.adjust(NodeKeyWait.waitMillisMax)
      assert.include((yield* Fiber.join(wait)).message, "has not ended on n1")
    })
  )
}

it.effect("does not wait for a member that does not answer", () =>
  Effect.gen(function* () {
    const reason = { _tag: "Unreachable", detail: "noConnection" } as const
    const node = { nodeName: "n1" as NodeName, reason }
    const pinOf = () => new PeerNotEncryptionCapable(node)
    const { nodes } = yield* Effect.flip(
      NodeKeyWait.untilApplied({ pinOf }, () => rowsWith(oldPin))
    )
    assert.deepStrictEqual(nodes, [node])
  })
)
