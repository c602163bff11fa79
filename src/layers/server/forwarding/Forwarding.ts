/**
 * Forwards a request to the leader if this node is not the leader (SPEC §9).
 *
 * This node only relays the request; the leader checks, encrypts and proposes it. A forwarded request is
 * never forwarded again. This module never retries, so after `LeaderLost` the caller decides whether to
 * retry.
 * Proof: `test/layers/server/forwarding/Forwarding.test.ts`, `HeldWrites.test.ts`, `WaitingCost.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as RpcClient from "effect/rpc/RpcClient"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { MemberId } from "../../../domain/Ids.ts"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import { LeaderLost, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as TimeoutHeader from "../../../domain/server/api/TimeoutHeader.ts"
import { briefOf, NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"
import { ForwardedRequest } from "../../../services/server/ForwardedRequest.ts"
import { type Ask, MemberConnection } from "../../../services/server/MemberConnection.ts"
import { stillAllowed } from "../../../services/server/RequestCaller.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import * as ForwardedOutcome from "./ForwardedOutcome.ts"

/** Whether the error is a `NotLeader` that includes the id of the leader. */
export const isElsewhere = (error: unknown): error is NotLeader & { readonly leader: number } =>
  error instanceof NotLeader && error.leader !== undefined

/**
 * If this node was removed from the cluster, replaces a `NotLeader` error with a `NotLeader` that mentions
 * the removal and has no leader id. The request then fails at once, instead of being forwarded or retried.
 */
export const makeUnlessRemoved = Effect.map(
  NodeStatus,
  (status) =>
    <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E | NotLeader, R> =>
      Effect.mapError(request, (refusal) => {
        const unready = refusal instanceof NotLeader ? unreadyOf(status) : undefined
        return unready?.reason === "Removed"
          ? new NotLeader({ leader: undefined, detail: unready.detail })
          : refusal
      })
)

/** How often to check for a new leader while a forwarded request is pending. */
const pollMillis = 250
/** How long to keep waiting for an answer from the old leader after a new leader has been elected. */
const deposedMillisMax = 500

/**
 * Waits until no answer can be expected, and returns the reason: `boundMillis` has passed, or another member
 * has been the leader for a moment. If the old leader is cut off, no error arrives from it, so the election
 * of a new leader is the first sign that no answer will come.
 */
const untilLost = Effect.fnUntraced(function* (
  node: NodeStatus["Service"],
  leader: MemberId,
  boundMillis: number
) {
  const now = yield* RunningClock.now
  const endMillis = now() + boundMillis
  let deposedMillis = 0
  for (
    let millis = boundMillis;
    millis > 0;
    millis = MonotonicClock.remainingMillis(endMillis, now())
  ) {
    yield* Effect.sleep(Math.min(pollMillis, millis))
    const successor = briefOf(node).leader
    const isDeposed = successor !== undefined && successor !== leader
    deposedMillis = isDeposed ? deposedMillis + pollMillis : 0
    if (deposedMillis > deposedMillisMax) return `member ${successor} is the leader now`
  }
  return `no answer within ${Math.round(boundMillis)} ms`
})

/** The part of a write's remaining time that the leader may use. */
const leaderMillisOf = (deadline: WriteDeadline.WriteDeadline): number =>
  deadline.remainingMillis() - TimeoutHeader.travelMillisOf(deadline.timeoutMillis)

/**
 * Builds a function that tries a request on this node, and forwards the request if another node is the
 * leader. The wait for the leader's answer ends at a write's deadline, or else after `boundMillis`.
 */
export const make = Effect.fnUntraced(function* (boundMillis: number) {
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const unlessRemoved = yield* makeUnlessRemoved
  const forward = <A, F>(
    leader: MemberId,
    atLeader: Ask<A, F>,
    deadline: WriteDeadline.WriteDeadline | undefined
  ) => {
    let isSent = false
    if (deadline !== undefined && leaderMillisOf(deadline) < 1)
      return Effect.fail(deadline.failure())
    const send: Ask<A, F | NotLeader> = (member) => {
      const millis = deadline && leaderMillisOf(deadline)
      // The wait for a connection has used the time.
      if (millis !== undefined && millis < 1) return Effect.fail(deadline!.failure())
      isSent = true
      if (millis === undefined) return atLeader(member)
      return RpcClient.withHeaders(atLeader(member), { [TimeoutHeader.name]: millis.toFixed(0) })
    }
    const lost = untilLost(node, leader, deadline?.remainingMillis() ?? boundMillis)
    return Effect.raceFirst(
      ForwardedOutcome.ask(connection, leader, send),
      Effect.flatMap(lost, (cause) =>
        Effect.fail(isSent ? new LeaderLost({ leader, cause }) : ForwardedOutcome.noLeader)
      )
    )
  }
  return <A, E, F>(
    here: Effect.Effect<A, E>,
    atLeader: Ask<A, F>
  ): Effect.Effect<A, E | Failure<F>> =>
    Effect.catch(Effect.andThen(Effect.flatten(stillAllowed), unlessRemoved(here)), (refusal) =>
      Effect.withFiber(
        (fiber): Effect.Effect<A, E | Failure<F>> =>
          isElsewhere(refusal) && !fiber.getRef(ForwardedRequest)
            ? forward(refusal.leader as MemberId, atLeader, fiber.getRef(WriteDeadline.Current))
            : Effect.fail(refusal)
      )
    )
})

type Failure<F> = Exclude<F, RpcClientError | AccessDenied> | LeaderLost | NotLeader
