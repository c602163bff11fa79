/**
 * Asks the leader for the plan, and each member for its part (SPEC §18).
 *
 * What must never happen: a member that does not answer taken for one that is clean; one of an earlier
 * release taken for a bug. Proof: `test/layers/front/ClusterScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { NotLeader } from "../../domain/engine/Errors.ts"
import type { LogIndex, MemberId, NodeName } from "../../domain/Ids.ts"
import { ScrubHeldUp } from "../../domain/scrub/Errors.ts"
import * as ScrubPlan from "../../domain/scrub/ScrubPlan.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/administration/ClusterAdmin.ts"
import { ClusterScrub } from "../../services/cleanup/ClusterScrub.ts"
import { Scrub } from "../../services/cleanup/Scrub.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import type { LeaderConnection } from "../../services/front/LeaderConnection.ts"
import { type AskFailure, MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as RunningClock from "../RunningClock.ts"
import * as RpcConnection from "../wire/Connection.ts"
import * as Routes from "./Routes.ts"

/** Why a member gives no answer, in the words of the refusal that names it. */
const unansweredOf = (failure: { readonly message: string }) =>
  RpcConnection.saysUnknownRequest(failure.message)
    ? ({ reason: "outdated" } as const)
    : ({ reason: "silent", detail: failure.message } as const)

/** How often a member that is behind is looked at again, within the time of a survey. */
const catchUpLooks = 4

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const scrub = yield* Scrub
  const { surveyTimeoutMillis } = yield* NodeConfig
  const { leader: atLeader } = yield* Routes.make
  const { memberId: self } = node.read()
  const cutoverIndex = () => admin.status().cutoverIndex

  const answerOf = (id: MemberId): Effect.Effect<ScrubPlan.Seen["answer"]> =>
    id === self
      ? Effect.sync(scrub.readiness)
      : connection
          .ask(id, (member) => member.ScrubReadiness())
          .pipe(
            RunningClock.timeout(surveyTimeoutMillis),
            Effect.catch((failure) => Effect.succeed(unansweredOf(failure)))
          )
  const seen = ({ id, isLeader, match, nodeName }: MemberStatus) =>
    Effect.map(
      answerOf(id),
      (answer): ScrubPlan.Seen => ({
        ...{ id, isLeader, nodeName, answer },
        match: id === self ? node.read().lastIndex : (match ?? (0 as LogIndex))
      })
    )
  /** One that is only behind may catch up: after an election the leader does not know yet. */
  const planned = (again: boolean) =>
    Effect.retry(plannedNow(again), {
      while: (refusal) =>
        refusal._tag === "ScrubHeldUp" && refusal.nodes.every(({ reason }) => reason === "lagging"),
      times: catchUpLooks,
      schedule: Schedule.spaced(surveyTimeoutMillis / catchUpLooks)
    })
  const plannedNow = Effect.fnUntraced(function* (again: boolean) {
    const { leader, role } = node.read()
    if (role !== "Leader") return yield* new NotLeader({ leader })
    const members = yield* Effect.forEach(cluster.members(), seen, { concurrency: "unbounded" })
    const { cutoverIndex, keys } = admin.status()
    const active = keys.find(({ isActive, purpose }) => isActive && purpose === "raft")
    const through = ScrubPlan.forgottenThrough(cutoverIndex, active?.createdIndex ?? cutoverIndex)
    const options = { again, cutoverIndex, through }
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
      nodes: [{ nodeName: nodeName ?? (`member-${id}` as NodeName), ...unansweredOf(failure) }]
    })
  }

  return ClusterScrub.of({
    readiness: scrub.readiness,
    plan: ({ again }) => atLeader("ScrubPlan", { again }, planned(again)),
    member: (id, options) =>
      id === self
        ? scrub.run(options)
        : connection
            .ask(id, (member) => member.ScrubMember({ memberId: id, ...options }))
            .pipe(
              Effect.catchTags({
                ConnectionLost: (failure) => Effect.fail(heldUpBy(id, failure)),
                EndpointUnknown: (failure) => Effect.fail(heldUpBy(id, failure)),
                EndpointUnreachable: (failure) => Effect.fail(heldUpBy(id, failure)),
                RequestDied: (failure) => Effect.fail(heldUpBy(id, failure))
              })
            )
  })
})

/** Stands in front of the node's own scrub, which it requires. */
export const layer: Layer.Layer<
  ClusterScrub,
  never,
  | ClusterAdmin
  | EncryptionAdmin
  | LeaderConnection
  | MemberConnection
  | NodeConfig
  | NodeStatus
  | QuiescenceBarrier
  | Scrub
> = Layer.effect(ClusterScrub, make)
