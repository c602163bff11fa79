/**
 * Changes of the cluster on the leader: decided by `domain/members/Administration`, made by the engine
 * (SPEC §15).
 *
 * What must never happen: a change decided by a node that does not lead, or made in another term than
 * it was decided in; a voter added that has yet to receive the log; a member that comes in between the
 * capability gate and what it is asked for. So adding and promoting take their turn; a removal need not,
 * and the engine makes one change after the other. Proof:
 * `test/layers/administration/ClusterAdmin.test.ts`, `ClusterAdminCapable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Result from "effect/Result"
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
  PeerNotRegistered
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
  const caughtUp = yield* makeCaughtUp(facts)

  const turns = yield* AdministrationTurn
  const latestApplied = yield* LatestConfiguration.makeApplied

  const capable = yield* makeCapable(facts)

  /** Whoever comes in, or gets a vote: by the latest configuration, and while nobody asks the members. */
  const decided = <E>(
    decide: (facts: Administration.Facts) => Result.Result<Administration.Step, E>
  ) => {
    const inTurn = Effect.fnUntraced(function* (turn: Turn) {
      const term = yield* leading
      yield* latestApplied
      const asked = yield* Effect.fromResult(decide(facts()))
      if (asked._tag === "Done") return asked
      const newcomerPin = yield* capable(asked.member, term)
      // A member may have been removed while this one was asked.
      const step = yield* Effect.fromResult(decide({ ...facts(), newcomerPin }))
      if (step._tag === "Propose") {
        yield* propose(step.change, { term, keep: turn.keep })
      }
      return step
    })
    return besideOthers(
      Effect.andThen(
        leading,
        Effect.acquireUseRelease(turns.take("membership"), inTurn, ({ end }) => Effect.sync(end))
      )
    )
  }
  const removed = Effect.fnUntraced(function* (nodeName: NodeName) {
    const term = yield* leading
    yield* latestApplied
    const { change, member } = yield* Effect.fromResult(Administration.remove(facts(), nodeName))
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
    add: Effect.fnUntraced(function* ({ address, introduction: invited, learner, nodeName }) {
      const introduction = invited ?? introductions.newest(nodeName)
      const { _tag, member } = yield* decided((known) =>
        Administration.add(known, { nodeName, address, introduction })
      )
      const wasMember = _tag === "Done"
      const added = answerOf(member, wasMember)
      if (learner || added.role === "voter") return added
      yield* caughtUp(member)
      const promoted = yield* decided((known) => Administration.promoteAdded(known, member))
      return answerOf(member, wasMember && promoted._tag === "Done")
    }),
    promote: (nodeName) =>
      Effect.map(
        decided((known) => Administration.promote(known, nodeName)),
        ({ member }) => answerOf(member, false)
      ),
    remove: (nodeName) => besideOthers(removed(nodeName)),
    raiseLevel: (yield* LevelRise.make)(yield* LevelLimit),
    transferLeadership: Effect.fnUntraced(function* (nodeName) {
      yield* leading
      const known = facts()
      const { id } = yield* Effect.fromResult(Administration.transferee(known, nodeName))
      if (id !== known.self) yield* transfer(nodeName, id)
      return { id }
    })
  })
})

/**
 * Members change their own rows: after a new address or key. One such change that comes between is no failure
 * of somebody else's: that is decided anew, once the other one is applied.
 */
const besideOthers = <A, E>(change: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.retry(change, {
    times: 2,
    while: (failure) => failure instanceof MembershipChangeInProgress
  })

/** What this node knows, read afresh each time. */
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
    const known = facts()
    const { leader } = engine.status()
    const connections = transport.connections()
    return [...known.members.byId.values()].map((member) => {
      const { address, id, incarnation, nodeName } = member
      const connection = connections.find(({ peer }) => peer === id)
      const match = known.matchOf(id)
      return {
        id,
        nodeName,
        incarnation,
        address: address === undefined ? undefined : Endpoint.format(address),
        endpoint: id === known.self ? ownEndpoint() : connection?.endpoint,
        role: Administration.isLearner(known, member) ? "learner" : "voter",
        isLeader: id === leader,
        isConnected: id === known.self || connection?.isConnected === true,
        match,
        lag: match === undefined ? undefined : Administration.lagOf(known, member)
      }
    })
  }
})

/**
 * Once there are DEKs: the node can use them, and has a writer id (SPEC §15). Returns the pin of one that
 * is to come in, where members have pins.
 */
const makeCapable = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  const registered = (writer: Member, term: Term) =>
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
    const { _tag: outcome } = yield* registered(member, term)
    if (outcome === "WriterIdsExhausted" || outcome === "KeyUnknown") {
      return yield* new PeerNotRegistered({ nodeName, reason: outcome })
    }
    return pin
  })
})

/** The engine, in the words of an operator. */
const makeEngineCalls = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis: timeoutMillis } = yield* NodeConfig
  return {
    leading: yield* LeadingTerm.make,
    /** The turn is kept until it is made, or will not be in this term, whoever waits for it. */
    propose: (
      change: MembershipChange,
      { keep, term }: { readonly term: Term; readonly keep?: Turn["keep"] }
    ): Effect.Effect<void, ChangeFailure> =>
      Effect.uninterruptibleMask((restore) =>
        Effect.suspend(() => {
          const settle = keep?.() ?? (() => {})
          const made = Effect.ensuring(engine.changeMembership(change, term), Effect.sync(settle))
          return Effect.flatMap(Effect.forkDetach(made, { startImmediately: true }), (fibre) =>
            restore(Fiber.join(fibre))
          )
        })
      ).pipe(
        (answer) =>
          RunningClock.timeoutOrElse(answer, {
            duration: timeoutMillis,
            orElse: () => Effect.fail(new ProposalTimedOut({ timeoutMillis }))
          }),
        // It was decided before another change was applied.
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

/** Waits until a learner has what was committed when it was asked for; looks once a tick. */
const makeCaughtUp = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const { leading } = yield* makeEngineCalls
  const { learnerCatchUpTimeoutMillis, learnerLagMax: lagMax, tickMillis } = yield* NodeConfig
  return (member: Member) =>
    Effect.gen(function* () {
      const until: LogIndex = facts().commit
      const deadline = (yield* RunningClock.nowMillis) + learnerCatchUpTimeoutMillis
      for (;;) {
        yield* leading
        const known = facts()
        // It may be removed meanwhile, or be given its vote by somebody else.
        const isLearner =
          known.members.byId.has(member.id) && Administration.isLearner(known, member)
        if (!isLearner || (known.matchOf(member.id) ?? 0) >= until) return
        if ((yield* RunningClock.nowMillis) >= deadline) {
          const lag = Administration.lagOf(known, member)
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
