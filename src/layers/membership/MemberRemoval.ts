/**
 * Removes a member, on the leader (SPEC §15).
 *
 * A majority of the remaining voters must answer a heartbeat that was sent after the request arrived. An open
 * connection is not enough, because a frozen node keeps its connections. After the answer, the operator may
 * delete the node at once, so the other voters must not need it to learn of its removal.
 * Proof: `test/layers/membership/MemberRemoval.test.ts`, `ClusterAdmin.test.ts`,
 * `test/simulation/operators/`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { NodeName, Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import * as Administration from "../../domain/membership/members/Administration.ts"
import { QuorumWouldBeLost } from "../../domain/membership/members/Errors.ts"
import type { Member } from "../../domain/membership/members/Member.ts"
import { NotLeader } from "../../domain/replication/engine/Errors.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { AdminLock, type Turn } from "../../services/membership/AdminLock.ts"
import type { RemoveRequest } from "../../services/membership/ClusterAdmin.ts"
import { Introductions } from "../../services/node/Introductions.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as LatestConfiguration from "./LatestConfiguration.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as MembershipProposal from "./MembershipProposal.ts"
import * as PartlyDone from "./PartlyDone.ts"
import * as Rewrap from "./Rewrap.ts"

export const make = Effect.gen(function* () {
  const gate = yield* CapabilityGate
  const introductions = yield* Introductions
  const facts = yield* MembershipProposal.makeFacts
  const { afterOthers, propose } = yield* MembershipProposal.make
  const leading = yield* LeadingTerm.make
  const awaitLatestConfiguration = yield* LatestConfiguration.makeApplied
  const probe = yield* makeProbe(facts)
  const handOver = yield* makeHandOver
  const exposure = yield* makeExposure(facts)

  const answers = (member: Member) =>
    member.id === facts().self || facts().isReachable(member.id)
      ? Effect.succeed(true)
      : Effect.isSuccess(gate.pinOf({ ...member, memberId: member.id }))
  const remove = Effect.fnUntraced(function* ({
    absentId,
    isCompromised,
    nodeName
  }: RemoveRequest) {
    const term = yield* leading
    const suspect = absentId === undefined ? undefined : facts().members.byId.get(absentId)
    if (suspect !== undefined && (yield* answers(suspect))) return { id: suspect.id, isThere: true }
    yield* awaitLatestConfiguration
    const hasAnswered = yield* probe(nodeName)
    // Nothing pauses between the wait and the decision, so the decision is about the current members.
    const decide = Effect.flatMap(Effect.andThen(awaitLatestConfiguration, leading), () =>
      Effect.fromResult(Administration.remove({ ...facts(), isReachable: hasAnswered }, nodeName))
    )
    const { change, member } = yield* decide
    if (absentId !== undefined && (member.id !== absentId || hasAnswered(absentId))) {
      return { id: member.id, isThere: true }
    }
    const { members, self } = facts()
    if (member.id === self && members.configuration.voters.length % 2 === 0) {
      return yield* handOver({ ...facts(), isReachable: hasAnswered }, nodeName)
    }
    const removeInTurn = ({ keep }: Turn) =>
      Effect.flatMap(decide, ({ change }) => propose(change, { term, keep }))
    yield* isCompromised && exposure.isPossible()
      ? exposure.before(removeInTurn, term)
      : propose(change, { term })
    introductions.forget(nodeName)
    return { id: member.id }
  })
  return (request: RemoveRequest) => afterOthers(remove(request))
})

/**
 * Leaves this leader's removal to a successor, to which `NotLeader` sends the request. Otherwise only the
 * removed node might know of the commit. The others would still need a majority of the old voters, and with
 * an even number of them, that is one vote more than the probe has found.
 */
const makeHandOver = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const leading = yield* LeadingTerm.make
  return Effect.fnUntraced(function* (facts: Administration.Facts, nodeName: NodeName) {
    const { isReachable, matchOf, members, self } = facts
    const others = members.configuration.voters.filter((id) => id !== self)
    const reachable = others.filter(isReachable)
    const [successor] = reachable.toSorted((a, b) => (matchOf(b) ?? 0) - (matchOf(a) ?? 0))
    if (successor !== undefined) yield* Effect.ignore(engine.transferLeadership(successor))
    yield* leading
    const counts = { voterCount: others.length, reachableCount: reachable.length }
    return yield* new QuorumWouldBeLost({ nodeName, ...counts, isLeader: true })
  })
})

/**
 * Sends heartbeats until enough voters have answered for the removal of `nodeName`, or until the time is up.
 * Returns a function that says whether a member has answered.
 */
const makeProbe = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const engine = yield* RaftEngine
  const leading = yield* LeadingTerm.make
  const { capabilityTimeoutMillis, tickMillis } = yield* NodeConfig
  // A read makes the leader send heartbeats. The read may end before the slower members have answered.
  const heartbeats = Effect.ignore(Effect.timeout(engine.readIndex, tickMillis))
  return Effect.fnUntraced(function* (nodeName: NodeName) {
    const isReachable = engine.answersFromNow()
    const lacksAnswers = () => {
      const decision = Administration.remove({ ...facts(), isReachable }, nodeName)
      return Result.isFailure(decision) && decision.failure._tag === "QuorumWouldBeLost"
    }
    const deadline = (yield* RunningClock.nowMillis) + capabilityTimeoutMillis
    while (lacksAnswers() && (yield* RunningClock.nowMillis) < deadline) {
      yield* Effect.andThen(leading, heartbeats)
      if (lacksAnswers()) yield* Effect.sleep(tickMillis)
    }
    return isReachable
  })
})

/**
 * Marks the data keys as exposed, and then makes the removal. If the caller leaves after the removal, any
 * leader replaces the keys. The lock keeps this leader from replacing them while the member would still
 * receive the new keys.
 */
const makeExposure = Effect.fnUntraced(function* (facts: () => Administration.Facts) {
  const { slots } = yield* Keystore
  const turns = yield* AdminLock
  const rewrap = yield* Rewrap.make
  const mark = (turn: Turn, term: Term) =>
    Effect.catchTags(
      rewrap({ term, turn, isExposed: true }, (current) => current),
      {
        ProposalSuperseded: () => Effect.fail(new NotLeader({ leader: undefined })),
        // A full disk must not keep a compromised member in the cluster.
        SpaceLow: () => Effect.void
      }
    )
  return {
    /** Below `Level.datedKeys`, a leader does not renew the cluster key by itself. */
    isPossible: (): boolean =>
      facts().isEncrypted && slots !== undefined && facts().members.level >= Level.datedKeys,
    before: <E extends Error & { readonly _tag: string }>(
      remove: (turn: Turn) => Effect.Effect<void, E>,
      term: Term
    ) =>
      Effect.acquireUseRelease(
        turns.take("membership"),
        (turn) =>
          Effect.andThen(
            mark(turn, term),
            PartlyDone.after("the data keys were marked for replacement", remove(turn))
          ),
        ({ end }) => Effect.sync(end)
      )
  }
})
