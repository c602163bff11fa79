/**
 * Judges every request before its handler runs, by who has asked, and says who has changed what (SPEC §21).
 *
 * A request that another member hands on brings its caller with it, and is judged again by what this node
 * has applied: so a member that lags lets nobody write who was removed. What must never happen: a header
 * believed that did not come from a member. Proof: `test/layers/wire/ClientTls.test.ts`,
 * `test/layers/rpc/Authorization.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { SuccessValue } from "effect/rpc/RpcMiddleware"
import * as Schema from "effect/Schema"
import * as CallerHeader from "../../domain/access/CallerHeader.ts"
import * as Judgement from "../../domain/access/Judgement.ts"
import { Judged } from "../../domain/api/AccessApi.ts"
import * as Operations from "../../domain/api/Operations.ts"
import { grantOf } from "../../domain/grants/Access.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as AdministeredReport from "./AdministeredReport.ts"
import { CallJudge } from "./CallJudge.ts"
import type { ClientShares } from "./ClientShares.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as DeniedRequests from "./DeniedRequests.ts"
import { type Asked, judge, refusalFails, whileAllowed } from "./OnBehalf.ts"
import * as RequestsUnderWay from "./RequestsUnderWay.ts"

const stranger = { _tag: "Stranger" } as const

type Handled<E> = Effect.Effect<SuccessValue, E>

/** Says in the log what was asked for, and what became of it. */
const reportedTo =
  (report: Telemetry["Service"]["report"]) =>
  <E>(answered: Handled<E>, { payload, request }: Asked, caller: string): Handled<E> =>
    Effect.onExit(answered, (exit) =>
      Effect.sync(() => {
        const failure = Result.getOrUndefined(Exit.findError(exit))
        if (failure instanceof AccessDenied) return
        const what = AdministeredReport.subjectOf(payload)
        const outcome = AdministeredReport.outcomeOf(exit)
        report({ _tag: "Administered", request, caller, outcome, what })
      })
    )

/** What waits keeps each effect that it is wrapped in: so there are few. */
const make = Effect.gen(function* () {
  const { confirmed, current, isClosed } = yield* AccessAdmin
  const { report } = yield* Telemetry
  const begun = yield* RequestsUnderWay.make
  const denied = yield* DeniedRequests.make
  const frameServed = yield* makeFrameServed(denied)

  /** Dies with its refusal, at first or whenever it goes on. */
  const allowed = <E>(
    handled: Handled<E>,
    asked: Asked,
    refused: (refusal: AccessDenied) => Handled<E>
  ): Handled<E> =>
    Effect.suspend(() => {
      const { caller, payload, request } = asked
      const refusal = Judgement.refusalOf(current(), caller, request, payload)
      if (refusal !== undefined) return refused(refusal)
      const judged = Effect.orDie(judge(current, asked))
      // What was read is as new as what has been applied meanwhile: a read needs no judging on its way.
      return Judgement.isRead(request, payload)
        ? Effect.tap(handled, () => judged)
        : whileAllowed(judged)(handled)
    })
  const served = <E>(handled: Handled<E>, asked: Asked): Handled<E> =>
    allowed(handled, asked, (refusal) =>
      // It may have been given access just now, and this node has yet to apply that.
      refusal.reason === "unknown"
        ? Effect.andThen(confirmed, allowed(handled, asked, Effect.die))
        : Effect.die(refusal)
    )
  const reported = reportedTo(report)

  return Judged.of((handled, { headers, payload, rpc }) =>
    Effect.withFiber((fiber) => {
      const request = rpc._tag
      const isOfMember = fiber.getRef(ConnectionKind) === "member"
      const known = isOfMember
        ? CallerHeader.decode(headers[CallerHeader.name])
        : fiber.getRef(RequestCaller)
      const caller = known._tag === "Anybody" && isClosed() ? stranger : known
      const asked = { caller, request, payload }
      const tooMany = begun(fiber, asked)
      if (tooMany !== undefined) {
        return Schema.is(rpc.errorSchema)(tooMany)
          ? Effect.fail(tooMany as never)
          : Effect.die(tooMany)
      }
      if (Judgement.isFrame(request)) {
        const frame = frameServed(handled, asked, isOfMember)
        return isOfMember ? Effect.provideService(frame, RequestCaller, caller) : frame
      }
      const access = current()
      // The member that was asked reports a refusal. What is granted, this node reports too: a stolen key of
      // a member can speak for every client.
      if (isOfMember) {
        const answered = refusalFails(served(handled, asked))
        const granted = Operations.isReported(request)
          ? reported(answered, asked, `${Judgement.nameOf(access, caller)}, by way of a member`)
          : answered
        return Effect.provideService(granted, RequestCaller, caller)
      }
      const answered = refusalFails(served(handled, asked), (refusal) => {
        // Every client asks so whether anybody is there, before it asks for anything.
        if (request !== "AdminStatus") denied(request, Judgement.nameOf(access, caller), refusal)
      })
      return Operations.isReported(request)
        ? reported(answered, asked, Judgement.nameOf(access, caller))
        : answered
    })
  )
})

type Denied = Effect.Success<typeof DeniedRequests.make>

/** The handler of a frame judges each of its calls, as often as they would be judged alone. */
const makeFrameServed = Effect.fnUntraced(function* (denied: Denied) {
  const { confirmed, current } = yield* AccessAdmin
  return <E>(handled: Handled<E>, { caller }: Asked, isOfMember: boolean) =>
    Effect.suspend(() => {
      const access = current()
      let name: string | undefined
      const judged = Effect.provideService(handled, CallJudge, {
        now: () => Judgement.judgeOf(current(), caller),
        // The member that was asked tells it.
        refused: (request, refusal) => {
          if (isOfMember) return
          name ??= Judgement.nameOf(access, caller)
          denied(request, name, refusal)
        }
      })
      const isUnknown = caller._tag === "Client" && grantOf(access, caller.pin) === undefined
      return isUnknown ? Effect.andThen(confirmed, judged) : judged
    })
})

export const layer: Layer.Layer<Judged, never, AccessAdmin | ClientShares | Telemetry> =
  Layer.effect(Judged, make)
