/**
 * Decides which node runs each operation, and retries the operation if needed. The table `Operations` says
 * whether each operation runs on this node or on the leader, and when it may be retried (SPEC §9, §13).
 *
 * Proof: `test/layers/server/forwarding/Forwarding.test.ts`,
 * `test/layers/server/forwarding/RetryPolicies.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Record from "effect/Record"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import type { LeaderLost, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import {
  type FailureOf,
  type Operation,
  operations,
  type PayloadOf,
  type SuccessOf,
  type Tag
} from "../../../domain/server/api/Operations.ts"
import { NodeConfig, type NodeSettings } from "../../../services/node/NodeConfig.ts"
import type { Member } from "../../../services/server/MemberConnection.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import * as Forwarding from "./Forwarding.ts"
import * as RetryPolicies from "./RetryPolicies.ts"

/** The operations that only the leader runs. */
export type LeaderTag = {
  [T in Tag]: (typeof operations)[T] extends { readonly runs: "leader" } ? T : never
}[Tag]

type Failure<T extends Tag, E> = E | Exclude<FailureOf<T>, AccessDenied> | LeaderLost | NotLeader

/** Sends one operation to a member. */
const send = <T extends LeaderTag>(leader: Member, tag: T, payload: PayloadOf<T>) =>
  (leader[tag] as unknown as (payload: PayloadOf<T>) => Sent<T>)(payload)
type Sent<T extends Tag> = Effect.Effect<SuccessOf<T>, FailureOf<T> | RpcClientError>

/**
 * How long to wait for the answer to a forwarded operation, by kind of operation. Each limit is the sum of
 * the time-outs of the steps that the leader performs.
 */
const answerMillisMax = (settings: NodeSettings): Readonly<Record<Takes, number>> => {
  const { capabilityTimeoutMillis, proposalTimeoutMillis, surveyTimeoutMillis } = settings
  // A membership change waits for five things on the leader: the `AdminLock` lock, the latest
  // configuration, the capability check, a writer registration, and the change itself.
  const change = 5 * proposalTimeoutMillis + capabilityTimeoutMillis
  return {
    write: proposalTimeoutMillis,
    // The leader waits for the `AdminLock` lock, and then for the proposal.
    proposal: 2 * proposalTimeoutMillis,
    change,
    // Adding a member takes two membership changes, and the learner catches up between them.
    admission: 2 * change + settings.learnerCatchUpTimeoutMillis,
    cutover:
      2 * proposalTimeoutMillis +
      capabilityTimeoutMillis +
      settings.registrationTimeoutMillis +
      settings.drainTimeoutMillis +
      settings.cutoverTimeoutMillis,
    survey: 4 * surveyTimeoutMillis,
    // An audit reads all data of every member.
    audit: 3_600_000
  }
}
type Takes = NonNullable<Operation["takes"]>

type Wait = <A, E, R>(request: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>

export const make = Effect.gen(function* () {
  const patience = yield* RetryPolicies.make
  const unlessRemoved = yield* Forwarding.makeUnlessRemoved
  const millis = answerMillisMax(yield* NodeConfig)
  const orAtLeader = yield* Effect.all(Record.map(millis, (bound) => Forwarding.make(bound)))
  const waits: Readonly<Record<Operation["waitsFor"], Wait>> = {
    nothing: (request) => request,
    election: patience.duringElection,
    leader: patience.acrossLeaders,
    cutover: patience.duringCutover,
    outcome: patience.untilKnown
  }

  return {
    orAtLeader,
    /** Runs an operation on this node. If this node was removed from the cluster, fails without waiting. */
    here: <A, E, R>(tag: Exclude<Tag, LeaderTag>, request: Effect.Effect<A, E, R>) =>
      waits[operations[tag].waitsFor](unlessRemoved(request)),
    /**
     * Runs an operation on the leader. If this node is the leader, it runs the effect passed as `here`.
     * Otherwise it sends `payload` to the leader.
     */
    leader: <T extends LeaderTag, A, E>(
      tag: T,
      payload: PayloadOf<T>,
      here: Effect.Effect<A, E>,
      ...decoders: SuccessOf<T> extends A ? [] : [decode: (answer: SuccessOf<T>) => A]
    ): Effect.Effect<A, Failure<T, E>> => {
      const [decode] = decoders as [((answer: SuccessOf<T>) => A)?]
      const { takes, waitsFor } = operations[tag]
      const atLeader = (leader: Member) =>
        Effect.map(send(leader, tag, payload), (answer) =>
          decode === undefined ? (answer as A) : decode(answer)
        )
      const request = waits[waitsFor](orAtLeader[takes](here, atLeader))
      return (
        takes === "write" ? WriteDeadline.within(millis.write, request) : request
      ) as Effect.Effect<A, Failure<T, E>>
    }
  }
})
