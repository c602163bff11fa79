/** SPEC §14: the leader queries the members only after it has applied the latest configuration in its log. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import * as LatestConfiguration from "../../../src/layers/membership/LatestConfiguration.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { start } from "../../support/Fibers.ts"

/** A leader whose newest membership entry stays pending until the test applies it. */
const withLeader = <A, E>(
  test: (leader: { isPending: boolean }) => Effect.Effect<A, E, RaftEngine>
) =>
  Effect.suspend(() => {
    const leader = { isPending: true }
    const engine = { isMembershipPending: () => leader.isPending } as RaftEngine["Service"]
    return Effect.provideService(test(leader), RaftEngine, engine)
  })

const applied = Effect.flatten(LatestConfiguration.makeApplied).pipe(
  Effect.provide(NodeConfigLive.layer({ tickMillis: 100, proposalTimeoutMillis: 1_000 }))
)

describe("a leader's wait for a pending membership change", () => {
  it.effect("ends when that change is applied", () =>
    withLeader((leader) =>
      Effect.gen(function* () {
        const waiting = yield* start(applied)
        yield* TestClock.adjust(900)
        assert.isUndefined(waiting.pollUnsafe())
        leader.isPending = false
        yield* TestClock.adjust(100)
        yield* Fiber.join(waiting)
        yield* applied
      })
    )
  )

  it.effect(
    "fails with MembershipChangeInProgress if that change is not applied within `proposalTimeoutMillis`",
    () =>
      withLeader(() =>
        Effect.gen(function* () {
          const waiting = yield* start(Effect.flip(applied))
          yield* TestClock.adjust(1_000)
          assert.strictEqual((yield* Fiber.join(waiting))._tag, "MembershipChangeInProgress")
        })
      )
  )
})
