/**
 * Adds a node as a learner, and promotes learners, on the leader (SPEC §15).
 *
 * A node becomes a voter only after it has received the log. From `Level.joiningLearners` on, the learner's
 * record says whether it is to become a voter, so any leader completes an addition that was interrupted.
 * Proof: `test/layers/membership/ClusterAdmin.test.ts`, `ClusterAdminCapable.test.ts`,
 * `JoiningLearner.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type * as Result from "effect/Result"
import * as WriterRegistry from "../../domain/encryption/WriterRegistry.ts"
import type { LogIndex, Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import * as Administration from "../../domain/membership/members/Administration.ts"
import { PeerNotRegistered } from "../../domain/membership/members/Errors.ts"
import type { Member } from "../../domain/membership/members/Member.ts"
import { ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AdminLock, type Turn } from "../../services/membership/AdminLock.ts"
import type { ClusterAdmin, MemberChanged } from "../../services/membership/ClusterAdmin.ts"
import { Introductions } from "../../services/node/Introductions.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as LatestConfiguration from "./LatestConfiguration.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as MembershipProposal from "./MembershipProposal.ts"

/** How long the leader waits between two attempts to promote the joining learners. */
const resumeMillis = 1_000

type Methods = Pick<ClusterAdmin["Service"], "add" | "promote">

export const make = Effect.gen(function* () {
  const introductions = yield* Introductions
  const facts = yield* MembershipProposal.makeFacts
  const { afterOthers, propose } = yield* MembershipProposal.make
  const leading = yield* LeadingTerm.make
  const turns = yield* AdminLock
  const awaitLatestConfiguration = yield* LatestConfiguration.makeApplied
  const awaitCatchUp = yield* makeAwaitCatchUp(facts)
  const requireCapable = yield* makeRequireCapable(facts)

  /**
   * Adds or promotes a member while holding the `AdminLock` lock. Waits for any pending membership
   * change first, so that `decide` sees the current members.
   */
  const decideInTurn = <E>(
    decide: (facts: Administration.Facts) => Result.Result<Administration.Step, E>
  ) => {
    const inTurn = Effect.fnUntraced(function* (turn: Turn) {
      const term = yield* leading
      yield* awaitLatestConfiguration
      const firstStep = yield* Effect.fromResult(decide(facts()))
      if (firstStep._tag === "Done") return firstStep
      const newcomerPin = yield* requireCapable(firstStep, term)
      // Decide again, because a member may have been removed during the capability check.
      const step = yield* Effect.fromResult(decide({ ...facts(), newcomerPin }))
      if (step._tag === "Propose") {
        yield* propose(step.change, { term, keep: () => wakeAfter(turn.keep()) })
      }
      return step
    })
    return afterOthers(
      Effect.andThen(
        leading,
        Effect.acquireUseRelease(turns.take("membership"), inTurn, ({ end }) => Effect.sync(end))
      )
    )
  }
  const promoteAdded = (member: Member) =>
    decideInTurn((state) => Administration.promoteAdded(state, member))
  const wake = yield* resumeAdditions(facts, promoteAdded)
  /** A proposal can take effect after its caller has left, so wake up when the proposal settles. */
  const wakeAfter = (settle: () => void) => (): void => {
    settle()
    wake()
  }
  const answerOf = (member: Member, wasAlready: boolean): MemberChanged => {
    const role = Administration.isLearner(facts(), member) ? "learner" : "voter"
    return { id: member.id, role, wasAlready }
  }
  return {
    add: Effect.fnUntraced(function* ({ address, learner, nodeName, ...request }) {
      const introduction = request.introduction ?? introductions.newest(nodeName)
      const { _tag, member } = yield* decideInTurn((state) =>
        Administration.add(state, { nodeName, address, introduction, learner })
      )
      const wasMember = _tag === "Done"
      const addition = answerOf(member, wasMember)
      if (learner || addition.role === "voter") return addition
      const promotion = yield* Effect.andThen(awaitCatchUp(member), promoteAdded(member))
      return answerOf(member, wasMember && promotion._tag === "Done")
    }),
    promote: (nodeName) =>
      Effect.map(
        decideInTurn((state) => Administration.promote(state, nodeName)),
        ({ member }) => answerOf(member, false)
      )
  } satisfies Methods as Methods
})

/**
 * Promotes the joining learners for as long as this node leads. Returns a function that reports a new
 * learner. The loop sets no timer while there is no such learner.
 */
const resumeAdditions = Effect.fnUntraced(function* (
  facts: () => Administration.Facts,
  promote: (member: Member) => Effect.Effect<unknown, unknown>
) {
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  const hasWork = Latch.makeUnsafe(true)
  const wake = (): void => void hasWork.openUnsafe()
  yield* Effect.acquireRelease(
    Effect.sync(() => engine.watchLeadership(wake)),
    (unwatch) => Effect.sync(unwatch)
  )
  const joining = () => [...facts().members.byId.values()].filter(({ isJoining }) => isJoining)
  /** A new leader knows the joining learners only when it has applied the entries of earlier terms. */
  const mayHaveWork = () =>
    engine.status().role === "Leader" && (engine.intake()._tag === "Shut" || joining().length > 0)
  const attempt = Effect.gen(function* () {
    const { commit } = facts()
    yield* Effect.sleep(resumeMillis)
    for (const member of joining()) {
      if ((facts().matchOf(member.id) ?? 0) < commit) continue
      // Ask before the promotion takes the administration turn, so that a dead learner never holds it.
      const answer = gate.pinOf({ ...member, memberId: member.id })
      yield* Effect.ignore(Effect.andThen(answer, promote(member)))
    }
  })
  const step = Effect.suspend(() => {
    if (mayHaveWork()) return attempt
    hasWork.closeUnsafe()
    return hasWork.await
  })
  yield* Periodic.forever("promotion", step)
  return wake
})

/**
 * Builds the check that runs before a node is added or promoted (SPEC §15). If the cluster has DEKs, the
 * check verifies that the node can use them, and registers the node as a writer (a node that may encrypt log
 * entries). If the cluster's level is at least `Level.memberPins`, the check returns the pin (public key
 * hash) of a joining node.
 */
const makeRequireCapable = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  const register = (writer: Member, term: Term) =>
    RunningClock.timeoutOrElse(engine.registerWriter(writer, term), {
      duration: timeoutMillis,
      orElse: () => Effect.fail(new ProposalTimedOut({ timeoutMillis }))
    })
  return Effect.fnUntraced(function* ({ change, member }: Administration.Proposal, term: Term) {
    const { id, nodeName } = member
    const isMember = facts().members.byId.has(id)
    const isPinned = isMember || applied.members.level < Level.memberPins
    const pin = isPinned ? undefined : yield* gate.pinOf({ ...member, memberId: undefined })
    if (sidecar.state().active.raft === 0) {
      // A voter that is down would endanger the majority, so the learner must answer now.
      if (change.steps.some(({ action }) => action === "addVoter"))
        yield* gate.pinOf({ ...member, memberId: id })
      return pin
    }
    yield* gate.checkNode({ ...member, memberId: isMember ? id : undefined })
    if (WriterRegistry.writerIdOf(sidecar.registry(), member) !== undefined) return pin
    const { _tag: outcome } = yield* register(member, term)
    if (outcome === "WriterIdsExhausted" || outcome === "KeyUnknown") {
      return yield* new PeerNotRegistered({ nodeName, reason: outcome })
    }
    return pin
  })
})

/**
 * Waits until a learner has every entry that was committed when the wait began, and lags so little that it
 * can be promoted. Polls once per tick.
 */
const makeAwaitCatchUp = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const leading = yield* LeadingTerm.make
  const { learnerCatchUpTimeoutMillis, tickMillis } = yield* NodeConfig
  return (member: Member) =>
    Effect.gen(function* () {
      const until: LogIndex = facts().commit
      const deadline = (yield* RunningClock.nowMillis) + learnerCatchUpTimeoutMillis
      for (;;) {
        yield* leading
        const state = facts()
        // Another caller may have removed or promoted the learner in the meantime.
        const isLearner =
          state.members.byId.has(member.id) && Administration.isLearner(state, member)
        const hasCaughtUp =
          (state.matchOf(member.id) ?? 0) >= until &&
          Administration.lagOf(state, member) <= state.lagMax
        if (!isLearner || hasCaughtUp) return
        if ((yield* RunningClock.nowMillis) >= deadline) {
          return yield* Administration.lagging(state, member)
        }
        yield* Effect.sleep(tickMillis)
      }
    })
})
