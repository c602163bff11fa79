/**
 * SPEC §15: membership changes on a leader with a fake engine and network, and on a node that is not the
 * leader.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import type { LogIndex, MemberId, Term } from "../../../src/domain/Ids.ts"
import {
  MembershipChangeRefused,
  NotLeader,
  TransferFailed
} from "../../../src/domain/replication/engine/Errors.ts"
import { address, name, newcomer, rolesOf, withLeader } from "../../support/FakeLeader.ts"
import { start } from "../../support/Fibers.ts"

describe("a leader that handles membership requests", () => {
  it.effect(
    "adds a new node as a learner, waits until it has caught up, and promotes it to a voter",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          const adding = yield* Effect.forkChild(admin.add(newcomer), { startImmediately: true })
          yield* TestClock.adjust(300)
          assert.deepStrictEqual(rolesOf(admin), ["n1 voter", "n2 voter", "n3 learner"])
          leader.matches[3] = 499
          leader.commit = 700 as LogIndex
          yield* TestClock.adjust(300)
          assert.isUndefined(adding.pollUnsafe(), "one entry short of what was committed then")
          leader.matches[3] = 695
          yield* TestClock.adjust(100)
          const added = yield* Fiber.join(adding)
          assert.deepStrictEqual(added, { id: 3 as MemberId, role: "voter", wasAlready: false })
          assert.deepStrictEqual(rolesOf(admin), ["n1 voter", "n2 voter", "n3 voter"])
          assert.strictEqual(leader.changes, 2)
        })
      )
  )

  it.effect(
    "fails `add` with LearnerLagging, and keeps the node as a learner, if the node does not catch up in time",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          const adding = yield* Effect.forkChild(Effect.flip(admin.add(newcomer)), {
            startImmediately: true
          })
          yield* TestClock.adjust("6 seconds")
          const failure = yield* Fiber.join(adding)
          assert.strictEqual(failure._tag, "LearnerLagging")
          assert.match(failure.message, /n3 is a learner and is 500 log entries behind/)
          assert.deepStrictEqual(rolesOf(admin), ["n1 voter", "n2 voter", "n3 learner"])

          leader.matches[3] = 500
          const again = yield* admin.add(newcomer)
          assert.deepStrictEqual(again, { id: 3 as MemberId, role: "voter", wasAlready: false })
        })
      )
  )

  it.effect("adds a node once for two concurrent requests, and both succeed", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        const both = Effect.all([admin.add(newcomer), admin.add(newcomer)], { concurrency: 2 })
        const adding = yield* start(both)
        yield* TestClock.adjust(300)
        assert.deepStrictEqual(rolesOf(admin), ["n1 voter", "n2 voter", "n3 learner"])
        leader.matches[3] = 500
        yield* TestClock.adjust(100)
        const [first, second] = yield* Fiber.join(adding)
        const added = { id: 3 as MemberId, role: "voter", wasAlready: false } as const
        assert.deepStrictEqual(first, added)
        assert.deepStrictEqual(second, { ...added, wasAlready: true })
        assert.deepStrictEqual(rolesOf(admin), ["n1 voter", "n2 voter", "n3 voter"])
        assert.strictEqual(leader.changes, 2)
        const failure = yield* Effect.flip(admin.promote(name(3)))
        assert.strictEqual(failure._tag, "NotALearner", "as an operator is told who asks for that")
      })
    )
  )

  it.effect(
    "completes an `add` that waits for a learner to catch up once another caller promotes that learner",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          yield* admin.add({ ...newcomer, learner: true })
          leader.matches[3] = 495
          const adding = yield* start(admin.add(newcomer))
          yield* TestClock.adjust(300)
          assert.isUndefined(adding.pollUnsafe(), "five entries short")
          yield* admin.promote(name(3))
          yield* TestClock.adjust(100)
          const added = yield* Fiber.join(adding)
          assert.deepStrictEqual(added, { id: 3 as MemberId, role: "voter", wasAlready: false })
          assert.strictEqual(
            leader.changes,
            3,
            "added, marked as a future voter, and promoted once"
          )
        })
      )
  )

  it.effect("adds a permanent learner, and accepts a repeated addition", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        const asLearner = { ...newcomer, learner: true }
        const added = yield* admin.add(asLearner)
        assert.deepStrictEqual(added, { id: 3 as MemberId, role: "learner", wasAlready: false })
        const again = yield* admin.add(asLearner)
        assert.deepStrictEqual(again, { ...added, wasAlready: true })
        assert.strictEqual(leader.changes, 1)
        leader.matches[3] = 500
        yield* admin.promote(name(3))
        const voter = yield* admin.add(newcomer)
        assert.deepStrictEqual(voter, { id: 3 as MemberId, role: "voter", wasAlready: true })
        assert.strictEqual(leader.changes, 2)
      })
    )
  )

  it.effect(
    "fails an `add` that waits for a learner to catch up if the leadership is lost or the learner is removed",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          const adding = yield* Effect.forkChild(Effect.flip(admin.add(newcomer)), {
            startImmediately: true
          })
          yield* TestClock.adjust(100)
          yield* admin.remove(name(3))
          yield* TestClock.adjust(100)
          assert.strictEqual((yield* Fiber.join(adding))._tag, "MemberUnknown")

          const again = yield* Effect.forkChild(Effect.flip(admin.add(newcomer)), {
            startImmediately: true
          })
          yield* TestClock.adjust(100)
          leader.intake = { _tag: "Shut", reason: new NotLeader({ leader: 2 }) }
          yield* TestClock.adjust(100)
          assert.strictEqual((yield* Fiber.join(again))._tag, "NotLeader")
        })
      )
  )

  it.effect(
    "fails a removal with MembershipChangeInProgress if Raft refuses it because another change is pending",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.refusal = new MembershipChangeRefused({ reason: "pending" })
          const failure = yield* Effect.flip(admin.remove(name(2)))
          assert.strictEqual(failure._tag, "MembershipChangeInProgress")
        })
      )
  )

  it.effect("delays a removal until another pending membership change has ended", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        // Another change arrives after this change was decided but before it is appended.
        leader.refusal = new MembershipChangeRefused({ reason: "pending" })
        leader.until = Effect.sync(() => {
          leader.isPending = true
        })
        const removing = yield* start(admin.remove(name(2)))
        yield* TestClock.adjust(1_000)
        assert.isUndefined(removing.pollUnsafe())
        leader.refusal = undefined
        leader.until = Effect.void
        leader.isPending = false
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(yield* Fiber.join(removing), { id: 2 as MemberId })
      })
    )
  )

  it.effect(
    "retries a removal until it succeeds, although six other membership changes get in first",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.until = Effect.sync(() => {
            const isOvertaken = leader.changes <= 6
            leader.refusal = isOvertaken
              ? new MembershipChangeRefused({ reason: "pending" })
              : undefined
            leader.members = { ...leader.members, byId: new Map(leader.members.byId) }
          })
          assert.deepStrictEqual(yield* admin.remove(name(2)), { id: 2 as MemberId })
          assert.strictEqual(leader.changes, 7)
        })
      )
  )

  it.effect("adds and promotes no member while encryption holds the administration lock", () =>
    withLeader((leader, admin, turns) =>
      Effect.gen(function* () {
        const asLearner = { ...newcomer, learner: true }
        const cutover = yield* turns.take("cutover")
        const adding = yield* start(admin.add(asLearner))
        yield* TestClock.adjust(1_000)
        assert.isUndefined(adding.pollUnsafe())
        cutover.end()
        yield* Fiber.join(adding)
        leader.matches[3] = 500

        yield* turns.take("encryption")
        const promoting = yield* start(Effect.flip(admin.promote(name(3))))
        const removed = yield* admin.remove(name(2))
        assert.deepStrictEqual(removed, { id: 2 as MemberId }, "nobody is left out by a removal")
        yield* TestClock.adjust("10 seconds")
        assert.strictEqual((yield* Fiber.join(promoting))._tag, "CutoverInFlight")
        assert.strictEqual(leader.changes, 2)
      })
    )
  )

  it.effect(
    "holds the administration lock until a proposed membership change is applied, even after its caller has timed out",
    () =>
      withLeader((leader, admin, turns) =>
        Effect.gen(function* () {
          const made = yield* Deferred.make<void>()
          leader.until = Deferred.await(made)
          const adding = yield* start(Effect.flip(admin.add({ ...newcomer, learner: true })))
          yield* TestClock.adjust("10 seconds")
          assert.strictEqual((yield* Fiber.join(adding))._tag, "ProposalTimedOut")
          const asking = yield* start(Effect.flip(turns.take("cutover")))
          yield* TestClock.adjust("10 seconds")
          assert.strictEqual((yield* Fiber.join(asking))._tag, "MembershipChangeInProgress")
          yield* Deferred.succeed(made, undefined)
          yield* turns.take("cutover")
        })
      )
  )

  it.effect(
    "adds a node only after a pending configuration is applied, and proposes for the term in which the request began",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.isPending = true
          const adding = yield* start(admin.add({ ...newcomer, learner: true }))
          yield* TestClock.adjust("1 second")
          assert.strictEqual(leader.changes, 0)
          leader.isPending = false
          leader.intake = { _tag: "Open", term: 3 as Term }
          yield* TestClock.adjust("1 second")
          yield* Fiber.join(adding)
          assert.deepStrictEqual(leader.terms, [1 as Term])
        })
      )
  )

  it.effect("proposes nothing for an invalid request, or after it has lost the leadership", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        const tagOf = <A, E extends { readonly _tag: string }>(refused: Effect.Effect<A, E>) =>
          Effect.map(Effect.flip(refused), ({ _tag }) => _tag)
        const stranger = { ...newcomer, nodeName: name(5), address: address(7005) }
        assert.strictEqual(yield* tagOf(admin.add(stranger)), "NodeNotIntroduced")
        assert.strictEqual(yield* tagOf(admin.promote(name(2))), "NotALearner")
        assert.strictEqual(yield* tagOf(admin.remove(name(4))), "MemberUnknown")
        leader.intake = { _tag: "Shut", reason: new NotLeader({ leader: 2 }) }
        assert.strictEqual(yield* tagOf(admin.add(newcomer)), "NotLeader")
        assert.strictEqual(yield* tagOf(admin.promote(name(2))), "NotLeader")
        assert.strictEqual(yield* tagOf(admin.remove(name(2))), "NotLeader")
        assert.strictEqual(yield* tagOf(admin.transferLeadership(name(2))), "NotLeader")
        assert.deepStrictEqual([leader.changes, leader.transferred], [0, []])
      })
    )
  )

  it.effect("transfers the leadership, and treats a transfer to itself as done", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        assert.deepStrictEqual(yield* admin.transferLeadership(name(1)), { id: 1 as MemberId })
        assert.deepStrictEqual(yield* admin.transferLeadership(name(2)), { id: 2 as MemberId })
        assert.deepStrictEqual(leader.transferred, [2])
        leader.transferRefusal = new TransferFailed({ to: 2, reason: "timedOut" })
        const failure = yield* Effect.flip(admin.transferLeadership(name(2)))
        assert.strictEqual(failure._tag, "LeadershipTransferFailed")
        assert.match(failure.message, /not handed to n2: that member did not take over in time/)
      })
    )
  )

  it.effect("a deposed leader that has not noticed yet refuses a transfer to itself", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        leader.whenConfirming = () => {
          leader.intake = { _tag: "Shut", reason: new NotLeader({ leader: 2 }) }
        }
        const failure = yield* Effect.flip(admin.transferLeadership(name(1)))
        assert.strictEqual(failure._tag, "NotLeader")
      })
    )
  )

  it.effect("lists the members with their addresses, connections and lag", () =>
    withLeader((leader, admin) =>
      Effect.sync(() => {
        leader.matches[2] = 450
        const [first, second] = admin.members()
        assert.deepInclude(first, { id: 1 as MemberId, isLeader: true, isConnected: true, lag: 0 })
        assert.deepInclude(second, {
          nodeName: name(2),
          address: "127.0.0.1:7002",
          endpoint: "127.0.0.1:8002",
          isLeader: false,
          match: 450 as LogIndex,
          lag: 50
        })
      })
    )
  )
})

describe("the leader of two voters, when the other voter is unreachable,", () => {
  it.effect(
    "waits for that voter to reconnect if asked to remove itself, and then transfers the leadership to it",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.disconnected.add(2)
          yield* start(admin.remove(name(1)))
          yield* TestClock.adjust(2_000)
          assert.deepStrictEqual([leader.changes, leader.transferred], [0, []])
          leader.disconnected.clear()
          yield* TestClock.adjust(100)
          assert.deepStrictEqual([leader.changes, leader.transferred], [0, [2 as MemberId]])
        })
      )
  )

  it.effect(
    "refuses to remove itself, with QuorumWouldBeLost, if that voter does not reconnect",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.disconnected.add(2)
          const removing = yield* start(Effect.flip(admin.remove(name(1))))
          yield* TestClock.adjust(3_000)
          assert.strictEqual((yield* Fiber.join(removing))._tag, "QuorumWouldBeLost")
          assert.strictEqual(leader.changes, 0)
        })
      )
  )

  it.effect(
    "refuses to remove itself, with QuorumWouldBeLost, if that voter is still connected but does not respond",
    () =>
      withLeader((leader, admin) =>
        Effect.gen(function* () {
          leader.frozen.add(2)
          const removing = yield* start(Effect.flip(admin.remove(name(1))))
          yield* TestClock.adjust(3_000)
          assert.strictEqual((yield* Fiber.join(removing))._tag, "QuorumWouldBeLost")
          assert.strictEqual(leader.changes, 0)
        })
      )
  )

  it.effect("removes the disconnected voter without waiting", () =>
    withLeader((leader, admin) =>
      Effect.gen(function* () {
        leader.disconnected.add(2)
        assert.deepStrictEqual(yield* admin.remove(name(2)), { id: 2 as MemberId })
      })
    )
  )
})
