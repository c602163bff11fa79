/** SPEC §3: if two copies of a disk greet at the same time, only one is accepted. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { NodeEvent } from "../../../../src/domain/base/telemetry/NodeEvent.ts"
import type { Incarnation, OpeningId } from "../../../../src/domain/Ids.ts"
import { PeerRefused } from "../../../../src/domain/replication/peer/Errors.ts"
import type { Greeting, SeenOpening } from "../../../../src/domain/replication/peer/Handshake.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as PeerIdentity from "../../../../src/layers/replication/peer/Identity.ts"
import { PeerTable } from "../../../../src/layers/replication/peer/Table.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { PeerBoots } from "../../../../src/services/node/PeerBoots.ts"
import { member } from "../../../contracts/Transport.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"

/** Returns the greeting that a newer member with this opening sends to member 1. */
const greetingOf = (opening: Partial<Boot["Service"]>): Greeting => {
  const { clusterId, groupId, ...node } = openingOf(2, opening)
  return { clusterId, groupId, node: { ...node, endpoint: "", address: "" }, to: member(1) }
}

/** Creates member 1 with a slow disk. It knows no members, so every peer counts as newer. */
const makeIdentity = Effect.fnUntraced(function* (
  disk: Effect.Effect<unknown>,
  events: Array<NodeEvent> = []
) {
  const seen = new Map<Incarnation, SeenOpening>()
  const table = new PeerTable(() => {
    throw new Error("nobody is dialled here")
  })
  table.setPeers([], { nextMemberId: member(1) })
  const opening = openingOf(1)
  const openings = PeerBoots.of({
    seenOf: (incarnation) => seen.get(incarnation),
    know: () => {},
    remember: ({ incarnation, seen: opened }) =>
      Effect.andThen(
        disk,
        Effect.sync(() => {
          const previous = seen.get(incarnation)
          const isNewer = previous === undefined || opened.bootCount > previous.bootCount
          if (isNewer) seen.set(incarnation, opened)
        })
      )
  })
  const parts = Layer.mergeAll(
    Layer.succeed(Boot, opening),
    Layer.succeed(PeerBoots, openings),
    NodeConfigLive.layer({}),
    Layer.succeed(Telemetry, { report: (event: NodeEvent) => void events.push(event) } as never)
  )
  return yield* PeerIdentity.make({
    clientEndpoint: Effect.succeed(undefined),
    table: () => table
  }).pipe(Effect.provide(parts))
})

describe("PeerIdentity", () => {
  it.effect(
    "accepts only the first of two nodes that connect at once from copies of one disk, and keeps refusing the second",
    () =>
      Effect.gen(function* () {
        const disk = yield* Latch.make(false)
        const { judge } = yield* makeIdentity(disk.await)
        const kept = greetingOf({ bootCount: 4 })
        const copy = greetingOf({ bootCount: 4, openingId: "e".repeat(32) as OpeningId })
        const judging = yield* Effect.forEach([kept, copy], (greeting) =>
          Effect.forkChild(Effect.exit(judge(greeting)), { startImmediately: true })
        )
        yield* disk.open
        const [first, second] = yield* Fiber.joinAll(judging)
        expect(first).toMatchObject({ _tag: "Success" })
        expect(second).toMatchObject({ _tag: "Failure" })
        yield* judge(kept)
        expect(yield* Effect.flip(judge(copy))).toMatchObject({ reason: "diskRolledBack" })
      })
  )

  it.effect.each([1, 2])(
    "logs that member %i was refused for a wrong node key only if the refusals go on without a successful handshake",
    (memberId) =>
      Effect.gen(function* () {
        const events: Array<NodeEvent> = []
        const { refused, welcomed } = yield* makeIdentity(Effect.void, events)
        const refusal = new PeerRefused({ reason: "otherKey", peer: `n${memberId}`, memberId })
        // Two key changes cause a brief refusal each.
        refused(refusal)
        yield* welcomed(greetingOf({}))
        yield* TestClock.adjust("5 seconds")
        refused(refusal)
        expect(events).toEqual([])
        yield* TestClock.adjust("5 seconds")
        refused(refusal)
        expect(events).toMatchObject([{ _tag: "PeerRefused", reason: "otherKey", peer: memberId }])
      })
  )
})
