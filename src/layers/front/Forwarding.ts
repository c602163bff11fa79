/**
 * Asks the leader where this node does not lead (SPEC §9).
 *
 * The leader takes in, counts, seals and proposes; this node only carries. What must never happen: a
 * forwarded request forwarded again; a request repeated here, which is the caller's to decide
 * (`LeaderLost`). Proof: `test/layers/front/Forwarding.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import { LeaderLost, NotLeader } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import { ForwardedRequest } from "../../services/front/ForwardedRequest.ts"
import { type Member, MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { stillAllowed } from "../../services/rpc/RequestCaller.ts"
import * as LeaderAnswer from "./LeaderAnswer.ts"

/** This node follows, and knows whom. */
export const isElsewhere = (error: unknown): error is NotLeader & { readonly leader: number } =>
  error instanceof NotLeader && error.leader !== undefined

/**
 * What a member that was removed answers instead of sending its callers on, or letting them wait. It may
 * still know a leader, which would serve them.
 */
export const makeUnlessRemoved = Effect.map(
  NodeStatus,
  ({ read }) =>
    <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E | NotLeader, R> =>
      Effect.mapError(request, (refusal) => {
        const unready = refusal instanceof NotLeader ? read().unready : undefined
        return unready?.reason === "Removed"
          ? new NotLeader({ leader: undefined, detail: unready.detail })
          : refusal
      })
)

/** How often a request that waits for long looks whether its leader still leads. */
const lookMillis = 250
/** One that was deposed, and is there, answers within this time what becomes of its requests. */
const deposedMillisMax = 500

/** The only sign that a leader was cut off is that another member leads. */
const lost = Effect.fnUntraced(function* (
  node: NodeStatus["Service"],
  leader: MemberId,
  boundMillis: number
) {
  let deposedMillis = 0
  for (let waited = 0; waited < boundMillis; waited += lookMillis) {
    yield* Effect.sleep(Math.min(lookMillis, boundMillis - waited))
    const successor = node.read().leader
    const isDeposed = successor !== undefined && successor !== leader
    deposedMillis = isDeposed ? deposedMillis + lookMillis : 0
    if (deposedMillis > deposedMillisMax) {
      return yield* new LeaderLost({ leader, cause: `member ${successor} leads by now` })
    }
  }
  return yield* new LeaderLost({ leader, cause: `no answer within ${boundMillis} ms` })
})

/** `boundMillis`: how long an answer of the leader is waited for, who has bounds of its own. */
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
                LeaderAnswer.ask(connection, leader, atLeader),
                lost(node, leader, boundMillis)
              )
        )
      }
    )
})
