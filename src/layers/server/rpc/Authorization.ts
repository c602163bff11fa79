/**
 * Authorizes every request before its handler runs, and logs the caller of each administrative change
 * (SPEC §21).
 *
 * A forwarded request carries its original caller in a header. That header is trusted only on a connection
 * from a member. The receiving node authorizes the request again, using its own copy of the permissions. So a
 * removed client cannot write, even through a member that has not learned of the removal yet.
 * Proof: `test/layers/base/wire/ClientTls.test.ts`, `test/layers/server/rpc/Authorization.test.ts`,
 * `test/e2e/Access.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type * as Rpc from "effect/rpc/Rpc"
import type { SuccessValue } from "effect/rpc/RpcMiddleware"
import * as RpcSchema from "effect/rpc/RpcSchema"
import * as Schema from "effect/Schema"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import * as CallerHeader from "../../../domain/membership/access/CallerHeader.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import { AuthMiddleware } from "../../../domain/server/api/AccessApi.ts"
import { mayBeBehindFiberId, mayBeBehindMessage } from "../../../domain/server/api/Errors.ts"
import * as ForwardedHeader from "../../../domain/server/api/ForwardedHeader.ts"
import * as Operations from "../../../domain/server/api/Operations.ts"
import * as TimeoutHeader from "../../../domain/server/api/TimeoutHeader.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { briefOf, NodeStatus } from "../../../services/node/NodeStatus.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import * as OpenRequests from "../../base/socket/OpenRequests.ts"
import { AccessLog } from "./AccessLog.ts"
import * as AdminEventFields from "./AdminEventFields.ts"
import { CallAuthorizer, type CallJudging } from "./CallAuthorizer.ts"
import { type ClientQuotas, makeInFlightLimit } from "./ClientQuotas.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as DeniedRequests from "./DeniedRequests.ts"
import { type CallerRequest, judge, refusalFails, whileAllowed } from "./PermissionGuard.ts"
import * as RequestMeter from "./RequestMeter.ts"
import * as Requests from "./Requests.ts"
import * as UnknownClients from "./UnknownClients.ts"

type Handler<E> = Effect.Effect<SuccessValue, E>

/**
 * Builds the authorization middleware. It wraps a request in as few effects as possible, because those
 * effects stay in memory for as long as the request waits.
 */
const make = Effect.gen(function* () {
  const { current, isClosed } = yield* AccessAdmin
  const gate = yield* UnknownClients.make
  const { report } = yield* Telemetry
  const { proposalTimeoutMillis } = yield* NodeConfig
  const countRequest = yield* makeInFlightLimit
  const logDenial = yield* DeniedRequests.make
  const withAccessLog = yield* AccessLog
  const meter = yield* RequestMeter.make
  const isFromPeer = yield* Requests.makeIsFromPeer
  const { confirmFor, lacksRight } = yield* makeDoubts

  /**
   * Runs the handler if the request is allowed. If the caller loses access while the handler runs, the
   * handler dies with `AccessDenied`.
   */
  const authorize = <E>(handler: Handler<E>, incoming: CallerRequest): Handler<E> =>
    Effect.suspend(() => {
      const { caller, payload, request } = incoming
      const refusal = AccessPolicy.refusalOf(current(), caller, request, payload)
      if (refusal !== undefined) return Effect.die(refusal)
      const recheck = Effect.orDie(judge(current, incoming))
      // Authorize a read again when it ends, because the caller may have lost access while the read waited.
      return AccessPolicy.isRead(request, payload)
        ? Effect.tap(handler, () => recheck)
        : whileAllowed(recheck)(handler)
    })

  /** Logs an administrative request with its outcome. */
  const withReport = <E>(response: Handler<E>, incoming: CallerRequest, caller: string) =>
    Effect.onExit(response, (exit) =>
      Effect.sync(() => {
        const failure = Result.getOrUndefined(Exit.findError(exit))
        if (failure instanceof AccessDenied) return
        const what = AdminEventFields.subjectOf(incoming.payload)
        const outcome = AdminEventFields.outcomeOf(exit)
        report({ _tag: "Administered", request: incoming.request, caller, outcome, what })
      })
    )

  /**
   * Provides `CallAuthorizer` to the handler of a frame, which is a batch of calls. The handler authorizes
   * each call as if it had been sent alone.
   */
  const serveFrame = <E>(handler: Handler<E>, { caller }: CallerRequest, isFromMember: boolean) =>
    Effect.suspend(() => {
      const access = current()
      let name: string | undefined
      return Effect.provideService(handler, CallAuthorizer, {
        now: () => AccessPolicy.judgeOf(current(), caller),
        confirm: confirmFor(caller),
        // If a member forwarded this batch of calls, that member logs the refusal.
        refused: (request, refusal) => {
          if (isFromMember) return
          name ??= AccessPolicy.nameOf(access, caller)
          logDenial(request, name, refusal)
        }
      })
    })

  const serve = <E>(handler: Handler<E>, incoming: CallerRequest, isFromMember: boolean) => {
    const { caller, request } = incoming
    if (AccessPolicy.isFrame(request)) {
      const frame = serveFrame(handler, incoming, isFromMember)
      return isFromMember ? Effect.provideService(frame, RequestCaller, caller) : frame
    }
    const access = current()
    // If a forwarded request is denied, only the member that forwarded it logs the denial. If a forwarded
    // administrative request is allowed, both nodes log it. Without this node's log line, an attacker who
    // stole a member's key could forward requests in any client's name and leave no trace.
    const response = refusalFails(authorize(handler, incoming), (refusal) => {
      // Clients ask for `AdminStatus` by themselves, to find the leader, so its denials are not logged.
      if (!isFromMember && request !== "AdminStatus")
        logDenial(request, AccessPolicy.nameOf(access, caller), refusal)
    })
    const origin = isFromMember ? ", forwarded by a member" : ""
    const reported = Operations.isReported(request)
      ? withReport(response, incoming, AccessPolicy.nameOf(access, caller) + origin)
      : response
    return isFromMember ? Effect.provideService(reported, RequestCaller, caller) : reported
  }

  return AuthMiddleware.of((work, { headers, payload, rpc }) =>
    Effect.withFiber((fiber) => {
      const tracked = fiber.getRef(OpenRequests.Current)?.track(work) ?? work
      const request = rpc._tag
      const isFromMember = fiber.getRef(ConnectionKind) === "member"
      const identity = isFromMember
        ? CallerHeader.decode(headers[CallerHeader.name])
        : fiber.getRef(RequestCaller)
      const caller = AccessPolicy.callerOf(identity, isClosed)
      const incoming = { caller, request, payload }
      const handler = withAccessLog?.(tracked, incoming, headers) ?? tracked
      const counted = countRequest(incoming)
      const isMetered = !isFromPeer(isFromMember, headers)
      if (typeof counted !== "function") {
        const refusal = Schema.is(rpc.errorSchema)(counted)
          ? Effect.fail(counted as never)
          : Effect.die(counted)
        return isMetered ? meter.wrap(refusal, incoming) : refusal
      }
      fiber.addObserver(counted)
      const gated = gate(
        caller,
        () => serve(handler, incoming, isFromMember),
        () => sendElsewhere(rpc, ForwardedHeader.name in headers),
        () => lacksRight(incoming)
      )
      const response = isMetered ? meter.wrap(gated, incoming) : gated
      if (Operations.find(request)?.takes !== "write") return response
      const timeoutMillis = TimeoutHeader.decode(headers[TimeoutHeader.name], proposalTimeoutMillis)
      const deadline = WriteDeadline.ofRemote(fiber, timeoutMillis)
      return Effect.provideService(response, WriteDeadline.Current, deadline)
    })
  )
})

/** Finds the denials that a change of rights may have outdated, if this node has not applied it yet. */
const makeDoubts = Effect.gen(function* () {
  const { confirmed, current } = yield* AccessAdmin
  const status = yield* NodeStatus
  const isInDoubt = (answer: unknown): boolean =>
    answer instanceof AccessDenied &&
    ["role", "prefix", "lease"].includes(answer.reason) &&
    briefOf(status).level >= Level.severalPrefixes
  const lacksRight = ({ caller, payload, request }: CallerRequest): boolean =>
    caller._tag === "Client" &&
    !AccessPolicy.isFrame(request) &&
    isInDoubt(AccessPolicy.refusalOf(current(), caller, request, payload))
  const confirmFor =
    (caller: AccessPolicy.Caller): CallJudging["confirm"] =>
    (answers, refusalAt) => {
      if (!answers.some(isInDoubt)) return Effect.succeed(answers)
      return Effect.map(Effect.isSuccess(WriteDeadline.limit(confirmed)), (isConfirmed) => {
        const judgeNow = AccessPolicy.judgeOf(current(), caller)
        return answers.map((answer, place) =>
          isInDoubt(answer) ? (isConfirmed && refusalAt(judgeNow, place)) || mayBeBehind() : answer
        )
      })
    }
  return { confirmFor, lacksRight }
})

const mayBeBehind = (): NotLeader =>
  new NotLeader({ leader: undefined, detail: mayBeBehindMessage("this node") })

/**
 * Refuses a request without running it, so that callers of every release turn to another node. An RPC cannot
 * gain an error, so a request that lacks `NotLeader` is interrupted. So is a member's question to this node
 * in particular, because that member would take `NotLeader` for the answer of another node.
 */
function sendElsewhere(rpc: Rpc.AnyWithProps, hasAddressee: boolean): Effect.Effect<never> {
  const refusal = mayBeBehind()
  const { errorSchema, successSchema } = rpc
  const errors = RpcSchema.isStreamSchema(successSchema) ? successSchema.error : errorSchema
  const isForThisNode = hasAddressee && Operations.find(rpc._tag)?.runs !== "leader"
  return Schema.is(errors)(refusal) && !isForThisNode
    ? Effect.fail(refusal as never)
    : Effect.failCause(Cause.interrupt(mayBeBehindFiberId))
}

export const layer: Layer.Layer<
  AuthMiddleware,
  never,
  AccessAdmin | ClientQuotas | NodeConfig | NodeStatus | Telemetry
> = Layer.effect(AuthMiddleware, make)
