/** SPEC §18: before a DEK is retired, every member reports the clients that use its cluster key. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { KeyId } from "../../../../src/domain/Ids.ts"
import type { RequestDied } from "../../../../src/domain/server/api/Errors.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as KeyRetirementFront from "../../../../src/layers/server/forwarding/KeyRetirementFront.ts"
import { AccessAdmin, type KeyUse } from "../../../../src/services/membership/AccessAdmin.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"

/** Asks the leader n1 and the member n2, which gives this answer. Returns the recorded clients. */
const recordWith = (answer: Effect.Effect<ReadonlyArray<string>, RequestDied>) => {
  const pins: Array<string> = []
  const services = Layer.mergeAll(
    NodeConfigLive.layer(),
    Layer.succeed(AccessAdmin, {
      current: () => new Map([["app", {}]]),
      usersOf: () => ["at n1"],
      record: ({ pin }: KeyUse) => Effect.sync(() => pins.push(pin))
    } as never),
    Layer.succeed(ClusterAdmin, {
      members: () => [1, 2].map((id) => ({ id, nodeName: `n${id}` }))
    } as never),
    Layer.succeed(MemberConnection, { ask: () => answer } as never),
    Layer.succeed(NodeStatus, { read: () => ({ memberId: 1 }) } as never)
  )
  return KeyRetirementFront.makeRecordUsers.pipe(
    Effect.flatMap((record) => record(7 as KeyId)),
    Effect.as(pins),
    Effect.provide(services)
  )
}

it.effect(
  "before a data key is retired, the clients that use its fingerprint are collected from every member and recorded, without delay if all members answer",
  () =>
    Effect.gen(function* () {
      expect(yield* recordWith(Effect.succeed(["at n2"]))).toEqual(["at n1", "at n2"])
    })
)

it.effect(
  "retiring a data key is refused if a member does not report which clients still use the fingerprint derived from that key",
  () =>
    Effect.gen(function* () {
      const asking = yield* Effect.forkChild(Effect.flip(recordWith(Effect.never)))
      yield* TestClock.adjust(10_000)
      expect(yield* Fiber.join(asking)).toMatchObject({
        places: [{ nodeName: "n2", reason: "unanswered" }]
      })
    })
)

it("retiring a data key is refused unless a leader has confirmed the list of members", () => {
  const placesIf = (isConfirmed: boolean) =>
    KeyRetirementFront.placesOf({ isConfirmed, members: [] } as never, 7 as KeyId)
  expect([placesIf(true), placesIf(false)]).toEqual([[], [{ reason: "unconfirmed" }]])
})

describe("after a rewrite at index 20 under the key 8", () => {
  const keys = [7, 8].map((id) => ({ id, purpose: "storage" })).concat({ id: 9, purpose: "raft" })
  const renewed = { stateIndex: 20, logIndex: 21 }
  const blockersOf = (keyId: number, audit: object | undefined, isByCopy = true) => {
    const members = [
      { nodeName: "n1", audit: { oldest: renewed } },
      { nodeName: "n2", audit }
    ]
    const status = { keys, rewrite: { keyId: 8, begunIndex: 20, isByCopy } }
    const places = KeyRetirementFront.copiesOf(
      { members } as never,
      keyId as KeyId,
      status as never
    )
    return places.map(({ nodeName }) => nodeName)
  }

  it.each([
    ["an older state", { oldest: { ...renewed, stateIndex: 19 } }],
    ["a log that has held the entry", { oldest: { ...renewed, logIndex: 20 } }],
    ["files without a date", {}],
    ["no audit", undefined]
  ])("a member with %s blocks the retirement of an earlier storage key only", (_, audit) => {
    expect([blockersOf(7, audit), blockersOf(9, audit)]).toEqual([["n2"], []])
    expect(blockersOf(7, audit, false), "steps leave nothing to the copies").toEqual([])
  })

  it("newer files free an earlier key, but never the rewrite's own", () => {
    const audit = { oldest: renewed }
    expect([blockersOf(7, audit), blockersOf(8, audit)]).toEqual([[], ["n1", "n2"]])
  })
})
