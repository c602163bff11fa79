/**
 * Adds invited nodes to the cluster. For each node, the leader gets the same request that `sealog member add`
 * sends (SPEC §15).
 *
 * If the request fails, the invited node introduces itself again, which starts a new attempt. A node that
 * dies while joining does not block other nodes. An invitation stops working if the client that created it
 * loses the permission to add members.
 * Proof: `test/e2e/Invited.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Incarnation } from "../../../domain/Ids.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import { type Guest, Invitations } from "../../../services/node/Invitations.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import { judge, refusalFails, whileAllowed } from "../rpc/PermissionGuard.ts"

/** The maximum number of retries while the learner catches up. Each attempt waits 30 s by default. */
const catchUpRetriesMax = 120

const isLeftToLeader = (failure: { readonly _tag: string; readonly isJoining?: true }): boolean =>
  failure._tag === "LearnerLagging" && failure.isJoining === true

const make = Effect.gen(function* () {
  const admin = yield* ClusterAdmin
  const { current } = yield* AccessAdmin
  const { next } = yield* Invitations
  const { report } = yield* Telemetry
  /** The nodes that are being added. The set is never larger than the number of open invitations. */
  const inProgress = new Set<Incarnation>()
  let lastReportedDetail = ""
  const admit = ({ introduction, invitedBy, isIn, isNotIn }: Guest) => {
    const { address, incarnation, nodeName } = introduction
    const permission = judge(current, {
      caller: invitedBy,
      request: "MemberAdd",
      payload: introduction
    })
    const addition = Effect.retry(
      admin.add({ nodeName, address, learner: false, introduction }),
      // Retry here until the new node has caught up. Once the node is a learner, it stops asking to join, so
      // nothing else would trigger another attempt to make it a voter. From `Level.joiningLearners` on, the
      // leader does that.
      {
        while: (failure) => failure._tag === "LearnerLagging" && !isLeftToLeader(failure),
        times: catchUpRetriesMax
      }
    ).pipe(
      Effect.catchIf(isLeftToLeader, () => Effect.void),
      whileAllowed(permission),
      refusalFails,
      Effect.provideService(RequestCaller, invitedBy)
    )
    return Effect.matchEffect(addition, {
      onSuccess: () => Effect.sync(isIn),
      onFailure: ({ message: detail }) =>
        Effect.sync(() => {
          isNotIn(detail)
          if (detail !== lastReportedDetail)
            report({ _tag: "InvitedNotAdded", name: nodeName, detail })
          lastReportedDetail = detail
        })
    }).pipe(Effect.ensuring(Effect.sync(() => void inProgress.delete(incarnation))))
  }
  const admitNext = Effect.gen(function* () {
    const guest = yield* next
    const { incarnation } = guest.introduction
    if (inProgress.has(incarnation)) return
    inProgress.add(incarnation)
    yield* Effect.forkScoped(Periodic.once("invitations", admit(guest)))
  })
  yield* Periodic.forever("invitations", admitNext)
})

export const layer: Layer.Layer<
  never,
  never,
  AccessAdmin | ClusterAdmin | Invitations | Telemetry
> = Layer.effectDiscard(make)
