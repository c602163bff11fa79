/**
 * Asks the leader to plan a scrub, and asks each member to scrub its own files (SPEC §18).
 *
 * A member that does not answer is never reported as scrubbed.
 * Proof: `test/layers/server/forwarding/ClusterScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Schedule from "effect/Schedule"
import { ScrubHeldUp } from "../../../domain/encryption/scrub/Errors.ts"
import * as ScrubPlan from "../../../domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex, MemberId, NodeName } from "../../../domain/Ids.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { ClusterScrub } from "../../../services/encryption/ClusterScrub.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { Scrub } from "../../../services/encryption/Scrub.ts"
import { ClusterAdmin, type MemberStatus } from "../../../services/membership/ClusterAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { type AskFailure, MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import * as MemberFailure from "../../base/wire/MemberFailure.ts"
import * as Routes from "./Routes.ts"
import * as ScrubTurn from "./ScrubTurn.ts"

/** Translates a failure into the reason that `ScrubHeldUp` reports for the member. */
const unansweredOf = (asker: NodeName, failure: AskFailure | Error) => {
  const { cause } = MemberFailure.of(failure)
  return { reason: "silent", detail: `asked by ${asker}: ${cause}` } as const
}

const askFailures = [
  "ConnectionLost",
  "EndpointUnknown",
  "EndpointUnreachable",
  "RequestDied"
] as const

/** How often the leader checks whether its members have received the entries that a scrub discards. */
const matchPollMillis = 50

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const scrub = yield* Scrub
  const { surveyTimeoutMillis } = yield* NodeConfig
  const { leader: atLeader } = yield* Routes.make
  const { memberId: self, nodeName: ownName } = node.read()
  const cutoverIndex = () => admin.status().cutoverIndex

  const surveyOf = (members: () => ReadonlyArray<MemberStatus>) =>
    Effect.gen(function* () {
      const replies = yield* Survey.run(members(), readinessOf, surveyTimeoutMillis)
      return replies.map(
        ({ answer, member: { id, isLeader, match, nodeName } }): ScrubPlan.Seen => ({
          id,
          isLeader,
          nodeName,
          answer: Result.getOrElse(answer, (failure) => unansweredOf(ownName, failure)),
          match: id === self ? node.read().lastIndex : (match ?? (0 as LogIndex))
        })
      )
    })
  const readinessOf = ({ id }: MemberStatus) =>
    id === self
      ? Effect.sync(scrub.readiness)
      : connection.ask(id, (member) => member.ScrubReadiness())
  const others = () => cluster.members().filter(({ id }) => id !== self)
  const turn = ScrubTurn.make(
    { id: self, nodeName: ownName },
    Effect.flatMap(surveyOf(others), (members) =>
      Effect.fromResult(ScrubPlan.scrubbingOf(members, cutoverIndex()))
    )
  )
  /**
   * Waits until every connected member has the entry `index`. A new leader does not know their progress yet.
   * The wait is short, because the request may have been forwarded. A caller with more patience asks again.
   */
  const awaitMatch = (index: LogIndex) =>
    Effect.sync(() =>
      others().some(({ isConnected, match = 0 }) => isConnected && match < index)
    ).pipe(
      Effect.repeat({
        while: (isLagging) => isLagging,
        schedule: Schedule.spaced(matchPollMillis)
      }),
      (matched) => RunningClock.timeoutOption(matched, surveyTimeoutMillis)
    )
  const requireLeader = Effect.suspend(() => {
    const { leader, role } = node.read()
    return role === "Leader" ? Effect.void : Effect.fail(new NotLeader({ leader }))
  })
  const planHere = Effect.fnUntraced(function* ({
    again,
    through: renewedThrough
  }: ScrubPlan.Request) {
    yield* requireLeader
    const { cutoverIndex, keys, rewrite } = admin.status()
    const active = keys.find(({ isActive, purpose }) => isActive && purpose === "raft")
    const through = Position.larger(
      ScrubPlan.forgottenThrough(cutoverIndex, active?.createdIndex ?? cutoverIndex),
      renewedThrough ?? (rewrite?.isByCopy === true ? rewrite.begunIndex : Position.noIndex)
    )
    yield* awaitMatch(through)
    // Only a leader knows the progress of the members.
    yield* requireLeader
    const members = yield* surveyOf(cluster.members)
    const options = { again, cutoverIndex, renewedThrough, through }
    const plan = yield* Effect.fromResult(ScrubPlan.planOf(members, options))
    const savedAtMillis = ScrubPlan.lastSavedOf(members)
    return {
      cutoverIndex,
      members: plan,
      ...(savedAtMillis === undefined ? {} : { savedAtMillis })
    }
  })
  const heldUpBy = (id: MemberId, failure: AskFailure) => {
    const nodeName = cluster.members().find((member) => member.id === id)?.nodeName
    return new ScrubHeldUp({
      cutoverIndex: cutoverIndex(),
      nodes: [
        { nodeName: nodeName ?? (`member-${id}` as NodeName), ...unansweredOf(ownName, failure) }
      ]
    })
  }

  return ClusterScrub.of({
    readiness: () => ({ ...scrub.readiness(), ...(turn.isClaimed() && { isScrubbing: true }) }),
    room: (request) => {
      const { memberId: id } = request
      if (id === self) return scrub.room()
      return connection
        .ask(id, (member) => member.EncryptionRoom(request))
        .pipe(Effect.catchTag(askFailures, (failure) => Effect.fail(heldUpBy(id, failure))))
    },
    plan: (request) => atLeader("ScrubPlan", request, planHere(request)),
    member: (id, options) =>
      id === self
        ? turn.run(scrub.run(options))
        : connection
            .ask(id, (member) => member.ScrubMember({ memberId: id, ...options }))
            .pipe(Effect.catchTag(askFailures, (failure) => Effect.fail(heldUpBy(id, failure))))
  })
})

/** Provides `ClusterScrub`. It scrubs this node directly, and the other members through RPC. */
export const layer: Layer.Layer<
  ClusterScrub,
  never,
  | ClusterAdmin
  | EncryptionAdmin
  | MemberConnection
  | NodeConfig
  | NodeStatus
  | QuiescenceBarrier
  | Scrub
> = Layer.effect(ClusterScrub, make)
