/**
 * Changes the membership on the leader. `domain/membership/members/Administration` decides on each change,
 * and the engine carries it out (SPEC §15).
 *
 * The leader must propose a change in the same Raft term in which it decided on that change.
 *
 * Other operations, such as raising the cluster's level, first check that every member supports a feature,
 * and then propose a change. No member may join between those two steps. Those operations therefore hold the
 * `AdminLock` lock, and adding or promoting a member needs the same lock. A removal does not need
 * the lock, because the engine allows only one membership change at a time.
 * Proof: `test/layers/membership/ClusterAdmin.test.ts`, `ClusterAdminCapable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Administration from "../../domain/membership/members/Administration.ts"
import { LeadershipTransferFailed } from "../../domain/membership/members/Errors.ts"
import type { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"
import type { AdminLock } from "../../services/membership/AdminLock.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/membership/ClusterAdmin.ts"
import { LevelLimit, LevelWanted } from "../../services/membership/LevelLimit.ts"
import type { Boot } from "../../services/node/Boot.ts"
import { ClientEndpoint } from "../../services/node/ClientEndpoint.ts"
import type { Introductions } from "../../services/node/Introductions.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import type { Sidecar } from "../../services/replication/Sidecar.ts"
import { Transport } from "../../services/replication/Transport.ts"
import type { Coordinator } from "../../services/store/Coordinator.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as LevelUpgrade from "./LevelUpgrade.ts"
import * as MemberAddition from "./MemberAddition.ts"
import * as MemberRemoval from "./MemberRemoval.ts"
import * as MembershipProposal from "./MembershipProposal.ts"
import * as NodeKeyWait from "./NodeKeyWait.ts"

const make = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const facts = yield* MembershipProposal.makeFacts
  const leading = yield* LeadingTerm.make
  const members = yield* makeMembers(facts)
  const { add, promote } = yield* MemberAddition.make
  const removeWith = yield* MemberRemoval.make
  return ClusterAdmin.of({
    members,
    readMembers: Effect.sync(members),
    add,
    promote,
    remove: (nodeName) => removeWith({ nodeName }),
    removeWith,
    raiseLevel: (yield* NodeKeyWait.make).after(yield* makeUntilRaised),
    transferLeadership: Effect.fnUntraced(function* (nodeName) {
      yield* leading
      const state = facts()
      const { id } = yield* Effect.fromResult(Administration.transferee(state, nodeName))
      if (id === state.self) {
        // A deposed leader may not know it yet, so a majority must confirm that this node leads.
        yield* Effect.andThen(engine.readIndex, leading)
        return { id }
      }
      yield* Effect.catchTag(engine.transferLeadership(id), "TransferFailed", ({ reason }) =>
        Effect.fail(
          new LeadershipTransferFailed({
            nodeName,
            reason: reason === "notAVoter" ? "anotherLeads" : reason
          })
        )
      )
      return { id }
    })
  })
})

/** The pause after a member has failed the check for the level. */
const raisePauseMillis = 500

/** Raises the level. At the time-out, the error names the members that hold it back. */
const makeUntilRaised = Effect.gen(function* () {
  const { proposalTimeoutMillis } = yield* NodeConfig
  const raiseTo = yield* LevelUpgrade.make
  const limit = yield* LevelLimit
  const schedule = Schedule.upTo(Schedule.spaced(raisePauseMillis), {
    duration: proposalTimeoutMillis
  })
  return Effect.flatMap(LevelWanted, (wanted) => raiseTo(Math.min(wanted, limit), schedule))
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

export const layer: Layer.Layer<
  ClusterAdmin,
  never,
  | AdminLock
  | AppliedState
  | CapabilityGate
  | Coordinator
  | Introductions
  | Keystore
  | NodeConfig
  | Boot
  | RaftEngine
  | Sidecar
  | Transport
> = Layer.effect(ClusterAdmin, make)
