/** SPEC §15: any leader completes the addition of a voter, and leaves a wanted learner alone. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import type { MemberId, Term } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../src/domain/membership/members/Members.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import type { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import {
  address,
  type FakeLeader,
  newcomer,
  rolesOf,
  withLeader
} from "../../support/FakeLeader.ts"
import { start } from "../../support/Fibers.ts"

type Admin = ClusterAdmin["Service"]
const id = 3 as MemberId

/** Runs the test after an addition that was interrupted while the learner was catching up. */
const afterInterruption = <E>(
  test: (leader: FakeLeader, admin: Admin) => Effect.Effect<void, E>,
  level: number = Level.joiningLearners
) =>
  withLeader((leader, admin) =>
    Effect.gen(function* () {
      leader.raise(level)
      const adding = yield* start(admin.add(newcomer))
      yield* TestClock.adjust(300)
      yield* Fiber.interrupt(adding)
      assert.strictEqual(yield* roleLater(admin), "n3 learner")
      yield* test(leader, admin)
    })
  )

const roleLater = (admin: Admin) =>
  Effect.map(TestClock.adjust("10 seconds"), () => rolesOf(admin).at(-1))

describe("a learner whose `add` call was interrupted before its promotion to a voter", () => {
  it.effect("becomes a voter once it has caught up, and loses its `isJoining` mark", () =>
    afterInterruption((leader, admin) =>
      Effect.gen(function* () {
        leader.matches[3] = 500
        assert.strictEqual(yield* roleLater(admin), "n3 voter")
        assert.isUndefined(leader.members.byId.get(id)!.isJoining)
      })
    )
  )

  it.effect("is promoted by a later leader", () =>
    afterInterruption((leader, admin) =>
      Effect.gen(function* () {
        leader.intake = { _tag: "Shut", reason: new NotLeader({ leader: 2 }) }
        leader.matches[3] = 500
        assert.strictEqual(yield* roleLater(admin), "n3 learner")
        leader.intake = { _tag: "Open", term: 3 as Term }
        leader.announceLeadership()
        assert.strictEqual(yield* roleLater(admin), "n3 voter")
      })
    )
  )

  it.effect("is not promoted while it does not respond, although it has the whole log", () =>
    afterInterruption((leader, admin) =>
      Effect.gen(function* () {
        leader.frozen.add(3)
        leader.matches[3] = 500
        assert.strictEqual(yield* roleLater(admin), "n3 learner")
        leader.frozen.clear()
        assert.strictEqual(yield* roleLater(admin), "n3 voter")
      })
    )
  )

  it.effect(
    "is not promoted if the operator adds it again as a permanent learner, even after its address changes",
    () =>
      afterInterruption((leader, admin) =>
        Effect.gen(function* () {
          const outdated = { ...leader.members.byId.get(id)!, address: address(7009) }
          yield* admin.add({ ...newcomer, learner: true })
          const steps = [{ action: "update", member: id }] as const
          const move = Members.changeOf({ transition: "auto", steps }, [outdated])
          leader.members = Members.apply(leader.members, move).members
          assert.deepStrictEqual(leader.members.byId.get(id)!.address, address(7009))
          leader.matches[3] = 500
          assert.strictEqual(yield* roleLater(admin), "n3 learner")
        })
      )
  )

  it.effect(
    "is not promoted automatically at format level 11, which cannot store the `isJoining` flag",
    () =>
      afterInterruption(
        (leader, admin) =>
          Effect.gen(function* () {
            leader.matches[3] = 500
            assert.strictEqual(yield* roleLater(admin), "n3 learner")
            assert.isUndefined(leader.members.byId.get(id)!.isJoining)
          }),
        11
      )
  )
})

it.effect(
  "if `add` times out on a slow learner, its error says that the leader will promote the learner later",
  () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        leader.raise(Level.joiningLearners)
        const adding = yield* start(Effect.flip(admin.add(newcomer)))
        yield* TestClock.adjust("6 seconds")
        assert.match((yield* Fiber.join(adding)).message, /The leader promotes it once/)
      })
    )
)

it.effect.each([11, 12])(
  "neither `promote` nor `add` promotes a learner that does not respond, at format level %i",
  (level) =>
    afterInterruption(
      (leader, admin) =>
        Effect.gen(function* () {
          leader.frozen.add(3)
          leader.matches[3] = 500
          const refusals = [
            yield* Effect.flip(admin.promote(newcomer.nodeName)),
            yield* Effect.flip(admin.add(newcomer))
          ]
          for (const { _tag } of refusals) assert.strictEqual(_tag, "PeerNotEncryptionCapable")
          assert.strictEqual((yield* admin.add({ ...newcomer, learner: true })).role, "learner")
          leader.frozen.clear()
          assert.strictEqual((yield* admin.promote(newcomer.nodeName)).role, "voter")
        }),
      level
    )
)
