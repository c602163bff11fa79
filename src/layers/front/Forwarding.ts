/**
 * Forwards a request to the leader if this node is not the leader (SPEC §9).
 *
 * This node only relays the request; the leader checks, encrypts and proposes it. A forwarded request is
 * never forwarded again. This module never retries, so after `LeaderLost` the caller decides whether to
 * retry.
 * Proof: `test/layers/front/Forwarding.test.ts`, `WaitingCost.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import { LeaderLost, NotLeader } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import { ForwardedRequest } from "../../services/front/ForwardedRequest.ts"
import { type Member, MemberConnection } from "../../services/front/MemberConnection.ts"
import { briefOf, NodeStatus, unreadyOf } from "../../services/node/NodeStatus.ts"
import { stillAllowed } from "../../services/rpc/RequestCaller.ts"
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
 * Limits the wait for the answer to a forwarded request. Fails with `LeaderLost` after `boundMillis`, or soon
 * after another member has become the leader. If the old leader is cut off, no error arrives from it, so the
 * election of a new leader is the first sign that no answer will come.
 */
const failWhenLost = Effect.fnUntraced(function* (
  node: NodeStatus["Service"],
  leader: MemberId,
  boundMillis: number
) {
  let deposedMillis = 0
  for (let waitedMillis = 0; waitedMillis < boundMillis; waitedMillis += pollMillis) {
    yield* Effect.sleep(Math.min(pollMillis, boundMillis - waitedMillis))
    const successor = briefOf(node).leader
    const isDeposed = successor !== undefined && successor !== leader
    deposedMillis = isDeposed ? deposedMillis + pollMillis : 0
    if (deposedMillis > deposedMillisMax) {
      return yield* new LeaderLost({ leader, cause: `member ${successor} is the leader now` })
    }
  }
  return yield* new LeaderLost({ leader, cause: `no answer within ${boundMillis} ms` })
})

/**
 * Builds a function that tries a request on this node, and forwards the request if another node is the
 * leader. `boundMillis` is the longest wait for the leader's answer. The leader also has its own time-outs.
 */
export const make = Effect.fnUntraced(function* (boundMillis: number) {
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const unlessRemoved = yield* makeUnlessRemoved
  return <A, E, F>(
    here: Effect.Effect<A, E>,
    atLeader: (leader: Member) => Effect.Effect<A, F | RpcClientError>
  ): Effect.Effect<A, E | Exclude<F, RpcClientError | AccessDenied> | LeaderLost | NotLeader> =>
    Effect.catch(
      Effect.andThen(Effect.flatten(stillAllowed), unlessRemoved(here)),
      (
        refusal
      ): Effect.Effect<
        A,
        E | Exclude<F, RpcClientError | AccessDenied> | LeaderLost | NotLeader
      > => {
        if (!isElsewhere(refusal)) return Effect.fail(refusal)
        const leader = refusal.leader as MemberId
        return Effect.flatMap(ForwardedRequest, (isForwarded) =>
          isForwarded
            ? Effect.fail(refusal)
            : Effect.raceFirst(
                ForwardedOutcome.ask(connection, leader, atLeader),
                failWhenLost(node, leader, boundMillis)
              )
        )
      }
    )
})
