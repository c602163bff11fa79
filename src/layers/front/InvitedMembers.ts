/**
 * Lets in who was invited: asks whoever leads to add it, as an operator would (SPEC §15).
 *
 * A node that cannot be let in now introduces itself again, and is tried again. What must never happen: one
 * that dies on the way in holds up another; one let in for somebody who may not do that any more. Proof:
 * `test/e2e/Invited.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Incarnation } from "../../domain/Ids.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import { ClusterAdmin } from "../../services/administration/ClusterAdmin.ts"
import { type Guest, Invitations } from "../../services/admission/Invitations.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import { judge, refusalFails, whileAllowed } from "../rpc/OnBehalf.ts"

/** Each takes half a minute. */
const lagsMax = 120

const make = Effect.gen(function* () {
  const admin = yield* ClusterAdmin
  const { current } = yield* AccessAdmin
  const { next } = yield* Invitations
  const { report } = yield* Telemetry
  /** As many as invitations may be open. */
  const underWay = new Set<Incarnation>()
  let told = ""
  const letIn = ({ introduction, invitedBy, isIn, isNotIn }: Guest) => {
    const { address, incarnation, nodeName } = introduction
    const judged = judge(current, {
      caller: invitedBy,
      request: "MemberAdd",
      payload: introduction
    })
    const added = Effect.retry(
      admin.add({ nodeName, address, learner: false, introduction }),
      // It is a member by then, and asks no more.
      { while: ({ _tag }) => _tag === "LearnerLagging", times: lagsMax }
    ).pipe(whileAllowed(judged), refusalFails, Effect.provideService(RequestCaller, invitedBy))
    return Effect.matchEffect(added, {
      onSuccess: () => Effect.sync(isIn),
      onFailure: ({ message: detail }) =>
        Effect.sync(() => {
          isNotIn(detail)
          if (detail !== told) report({ _tag: "InvitedNotAdded", name: nodeName, detail })
          told = detail
        })
    }).pipe(Effect.ensuring(Effect.sync(() => void underWay.delete(incarnation))))
  }
  const received = Effect.gen(function* () {
    const guest = yield* next
    const { incarnation } = guest.introduction
    if (underWay.has(incarnation)) return
    underWay.add(incarnation)
    yield* Effect.forkScoped(letIn(guest))
  })
  yield* Effect.forkScoped(Effect.forever(received))
})

export const layer: Layer.Layer<
  never,
  never,
  AccessAdmin | ClusterAdmin | Invitations | Telemetry
> = Layer.effectDiscard(make)
