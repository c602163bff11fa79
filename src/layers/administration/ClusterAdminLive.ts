/**
 * Changes the membership on the leader. `domain/members/Administration` decides on each change, and the
 * engine carries it out (SPEC §15).
 *
 * The leader must propose a change in the same Raft term in which it decided on that change. A node becomes a
 * voter only after it has received the log.
 *
 * Other operations, such as raising the cluster's level, first check that every member supports a feature,
 * and then propose a change. No member may join between those two steps. Those operations therefore hold the
 * `AdministrationTurn` lock, and adding or promoting a member needs the same lock. A removal does not need
 * the lock, because the engine allows only one membership change at a time.
 * Proof: `test/layers/administration/ClusterAdmin.test.ts`, `ClusterAdminCapable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Result from "effect/Result"
import * as Schedule from "effect/Schedule"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as WriterRegistry from "../../domain/encryption/WriterRegistry.ts"
import { ProposalTimedOut } from "../../domain/engine/Errors.ts"
import type { LogIndex, MemberId, NodeName, Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import * as Administration from "../../domain/members/Administration.ts"
import {
  LeadershipTransferFailed,
  LearnerLagging,
  MembershipChangeInProgress,
  PeerNotRegistered,
  QuorumWouldBeLost
} from "../../domain/members/Errors.ts"
import type { Member } from "../../domain/members/Member.ts"
import type { MembershipChange } from "../../domain/raft/MembershipChange.ts"
import { AdministrationTurn, type Turn } from "../../services/administration/AdministrationTurn.ts"
import {
  type ChangeFailure,
  ClusterAdmin,
  type MemberChanged,
  type MemberStatus
} from "../../services/administration/ClusterAdmin.ts"
import { LevelLimit } from "../../services/administration/LevelLimit.ts"
import { Introductions } from "../../services/admission/Introductions.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { ClientEndpoint } from "../../services/node/ClientEndpoint.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Transport } from "../../services/peer/Transport.ts"
import type { Coordinator } from "../../services/requests/Coordinator.ts"
import * as RunningClock from "../RunningClock.ts"
import * as LatestConfiguration from "./LatestConfiguration.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as LevelRise from "./LevelRise.ts"

const make = Effect.gen(function* () {
  const introductions = yield* Introductions
  const facts = yield* makeFacts
  const { leading, propose, transfer } = yield* makeEngineCalls
  const awaitCatchUp = yield* makeAwaitCatchUp(facts)

  const turns = yield* AdministrationTurn
  const awaitLatestConfiguration = yield* LatestConfiguration.makeApplied

  const requireCapable = yield* makeRequireCapable(facts)

  /**
   * Adds or promotes a member while holding the `AdministrationTurn` lock. Waits for any pending membership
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
      const newcomerPin = yield* requireCapable(firstStep.member, term)
      // Decide again, because a member may have been removed during the capability check.
      const step = yield* Effect.fromResult(decide({ ...facts(), newcomerPin }))
      if (step._tag === "Propose") {
        yield* propose(step.change, { term, keep: turn.keep })
      }
      return step
    })
    return retryAfterOtherChange(
      Effect.andThen(
        leading,
        Effect.acquireUseRelease(turns.take("membership"), inTurn, ({ end }) => Effect.sync(end))
      )
    )
  }
  const gate = yield* CapabilityGate
  const answers = (member: Member) =>
    member.id === facts().self || facts().isReachable(member.id)
      ? Effect.succeed(true)
      : Effect.isSuccess(gate.pinOf({ ...member, memberId: member.id }))
  const remove = Effect.fnUntraced(function* (nodeName: NodeName, absentId?: MemberId) {
    const term = yield* leading
    const suspect = absentId === undefined ? undefined : facts().members.byId.get(absentId)
    if (suspect !== undefined && (yield* answers(suspect))) return { id: suspect.id, isThere: true }
    yield* awaitLatestConfiguration
    const { change, member } = yield* Effect.fromResult(Administration.remove(facts(), nodeName))
    if (absentId !== undefined && member.id !== absentId) return { id: member.id, isThere: true }
    yield* propose(change, { term })
    introductions.forget(nodeName)
    return { id: member.id }
  })
  const answerOf = (member: Member, wasAlready: boolean): MemberChanged => {
    const role = Administration.isLearner(facts(), member) ? "learner" : "voter"
    return { id: member.id, role, wasAlready }
  }
  const members = yield* makeMembers(facts)
  return ClusterAdmin.of({
    members,
    readMembers: Effect.sync(members),
    add: Effect.fnUntraced(function* ({ address, learner, nodeName, ...request }) {
      const introduction = request.introduction ?? introductions.newest(nodeName)
      const { _tag, member } = yield* decideInTurn((state) =>
        Administration.add(state, { nodeName, address, introduction })
      )
      const wasMember = _tag === "Done"
      const addition = answerOf(member, wasMember)
      if (learner || addition.role === "voter") return addition
      yield* awaitCatchUp(member)
      const promotion = yield* decideInTurn((state) => Administration.promoteAdded(state, member))
      return answerOf(member, wasMember && promotion._tag === "Done")
    }),
    promote: (nodeName) =>
      Effect.map(
        decideInTurn((state) => Administration.promote(state, nodeName)),
        ({ member }) => answerOf(member, false)
      ),
    remove: (nodeName) => retryAfterOtherChange(retryWhileReconnecting(remove(nodeName))),
    removeAbsent: (id, nodeName) =>
      retryAfterOtherChange(retryWhileReconnecting(remove(nodeName, id))),
    raiseLevel: (yield* LevelRise.make)(yield* LevelLimit),
    transferLeadership: Effect.fnUntraced(function* (nodeName) {
      yield* leading
      const state = facts()
      const { id } = yield* Effect.fromResult(Administration.transferee(state, nodeName))
      if (id !== state.self)
        yield* retryIfIgnored(transfer(nodeName, id), () => facts().isReachable(id))
      return { id }
    })
  })
})

/**
 * Retries a membership change that was refused because another change was in progress. The other change may
 * be automatic: one starts whenever a member gets a new address or public key. An automatic change must not
 * make an operator's command fail.
 */
const retryAfterOtherChange = <A, E>(change: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.retry(change, {
    times: 2,
    while: (failure) => failure instanceof MembershipChangeInProgress
  })

/**
 * Retries a removal for up to three seconds while too few of the remaining voters are connected. Those voters
 * may be healthy, because members reconnect after each change of a node key.
 */
const retryWhileReconnecting = <A, E>(removal: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.retry(removal, {
    schedule: Schedule.spaced(100),
    times: 30,
    while: (failure) => failure instanceof QuorumWouldBeLost
  })

/**
 * Retries a transfer that timed out although its target is connected. The leader tells the target to campaign
 * only once. The target misses that message while it reconnects, and ignores the message while it still has
 * to apply a membership change. There is only one retry, because each attempt holds off writes.
 */
const retryIfIgnored = <A, E>(
  transfer: Effect.Effect<A, E>,
  isConnected: () => boolean
): Effect.Effect<A, E> =>
  Effect.retry(transfer, {
    times: 1,
    while: (failure) =>
      failure instanceof LeadershipTransferFailed && failure.reason === "timedOut" && isConnected()
  })

/** Returns a function that reads the current `Administration.Facts`, the input of a membership decision. */
const makeFacts = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const engine = yield* RaftEngine
  const transport = yield* Transport
  const { learnerLagMax: lagMax } = yield* NodeConfig
  const { memberId: self } = yield* Opening
  return (): Administration.Facts => {
    const { commit, progress } = engine.status()
    const connections = transport.connections()
    return {
      members: applied.members,
      self,
      commit,
      matchOf: (id) => progress.get(id)?.match,
      isReachable: (id) => connections.some(({ isConnected, peer }) => peer === id && isConnected),
      isEncrypted: sidecar.state().active.raft !== 0,
      lagMax
    }
  }
})

const makeMembers = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const engine = yield* RaftEngine
  const transport = yield* Transport
  const ownEndpoint = yield* ClientEndpoint
  return (): ReadonlyArray<MemberStatus> => {
    const state = facts()
    const { leader } = engine.status()
    const connections = transport.connections()
    return [...state.members.byId.values()].map((member) => {
      const { address, id, incarnation, nodeName } = member
      const connection = connections.find(({ peer }) => peer === id)
      const match = state.matchOf(id)
      return {
        id,
        nodeName,
        incarnation,
        address: address === undefined ? undefined : Endpoint.format(address),
        endpoint: id === state.self ? ownEndpoint() : connection?.endpoint,
        role: Administration.isLearner(state, member) ? "learner" : "voter",
        isLeader: id === leader,
        isConnected: id === state.self || connection?.isConnected === true,
        match,
        lag: match === undefined ? undefined : Administration.lagOf(state, member)
      }
    })
  }
})

/**
 * Builds the check that runs before a node is added or promoted (SPEC §15). If the cluster has DEKs, the
 * check verifies that the node can use them, and registers the node as a writer (a node that may encrypt log
 * entries). If the cluster's level is at least `Level.pinned`, the check returns the pin (public key hash) of
 * a joining node.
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
  return Effect.fnUntraced(function* (member: Member, term: Term) {
    const { id, nodeName } = member
    const isMember = facts().members.byId.has(id)
    const isPinned = isMember || applied.members.level < Level.pinned
    const pin = isPinned ? undefined : yield* gate.pinOf({ ...member, memberId: undefined })
    if (sidecar.state().active.raft === 0) return pin
    yield* gate.checkNode({ ...member, memberId: isMember ? id : undefined })
    if (WriterRegistry.writerIdOf(sidecar.registry(), member) !== undefined) return pin
    const { _tag: outcome } = yield* register(member, term)
    if (outcome === "WriterIdsExhausted" || outcome === "KeyUnknown") {
      return yield* new PeerNotRegistered({ nodeName, reason: outcome })
    }
    return pin
  })
})

/** Wraps the engine's calls, and translates the engine's errors into errors for the operator. */
const makeEngineCalls = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  return {
    leading: yield* LeadingTerm.make,
    /**
     * Proposes the change. Keeps the `AdministrationTurn` lock until the change is applied or fails, even if
     * the caller is interrupted.
     */
    propose: (
      change: MembershipChange,
      { keep, term }: { readonly term: Term; readonly keep?: Turn["keep"] }
    ): Effect.Effect<void, ChangeFailure> =>
      Effect.uninterruptibleMask((restore) =>
        Effect.suspend(() => {
          const settle = keep?.() ?? (() => {})
          const changing = Effect.ensuring(
            engine.changeMembership(change, term),
            Effect.sync(settle)
          )
          return Effect.flatMap(Effect.forkDetach(changing, { startImmediately: true }), (fibre) =>
            restore(Fiber.join(fibre))
          )
        })
      ).pipe(
        (answer) =>
          RunningClock.timeoutOrElse(answer, {
            duration: timeoutMillis,
            orElse: () => Effect.fail(new ProposalTimedOut({ timeoutMillis }))
          }),
        // The engine refuses this change if another membership change was applied after the decision.
        Effect.catchTag("MembershipChangeRefused", () =>
          Effect.fail(new MembershipChangeInProgress({}))
        ),
        Effect.asVoid
      ),
    transfer: (nodeName: NodeName, to: MemberId) =>
      engine.transferLeadership(to).pipe(
        Effect.catchTag("TransferFailed", ({ reason }) =>
          Effect.fail(
            new LeadershipTransferFailed({
              nodeName,
              reason: reason === "notAVoter" ? "anotherLeads" : reason
            })
          )
        )
      )
  }
})

/** Waits until a learner has every entry that was committed when the wait began. Polls once per tick. */
const makeAwaitCatchUp = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const { leading } = yield* makeEngineCalls
  const { learnerCatchUpTimeoutMillis, learnerLagMax: lagMax, tickMillis } = yield* NodeConfig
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
        if (!isLearner || (state.matchOf(member.id) ?? 0) >= until) return
        if ((yield* RunningClock.nowMillis) >= deadline) {
          const lag = Administration.lagOf(state, member)
          return yield* new LearnerLagging({ nodeName: member.nodeName, lag, lagMax })
        }
        yield* Effect.sleep(tickMillis)
      }
    })
})

export const layer: Layer.Layer<
  ClusterAdmin,
  never,
  | AdministrationTurn
  | AppliedState
  | CapabilityGate
  | Coordinator
  | Introductions
  | NodeConfig
  | Opening
  | RaftEngine
  | Sidecar
  | Transport
> = Layer.effect(ClusterAdmin, make)
