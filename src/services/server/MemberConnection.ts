/**
 * Sends RPCs from this node to another member (SPEC §9, §12).
 *
 * A request is sent at most once. An error says "not sent" only if the request certainly never left this
 * node.
 * Proof: `test/contracts/MemberConnection.ts`, `test/layers/server/forwarding/EncryptionSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as RpcClient from "effect/rpc/RpcClient"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { MemberId } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../domain/server/api/Errors.ts"
import type { SealogApi } from "../../domain/server/api/SealogApi.ts"

/**
 * An RPC client for another member. Each call carries a header with the intended recipient, so that no other
 * node serves the call.
 */
export type Member = RpcClient.FromGroup<typeof SealogApi, RpcClientError>

/** After `EndpointUnknown` or `EndpointUnreachable`, nothing was sent. */
export type AskFailure = EndpointUnknown | EndpointUnreachable | ConnectionLost | RequestDied

export type Ask<A, E> = (member: Member) => Effect.Effect<A, E | RpcClientError>

/**
 * The outcome of a request. Its errors exclude `AccessDenied`, because `MemberConnection.ask` turns that
 * error into a defect.
 */
export type MemberCall<A, E> = Effect.Effect<
  A,
  Exclude<E, RpcClientError | AccessDenied> | AskFailure
>

export class MemberConnection extends Context.Service<
  MemberConnection,
  {
    /**
     * Sends the request once. If the member rejects it, the call fails with the member's error. Interrupting
     * the call also interrupts the request on the member.
     *
     * An `AccessDenied` from the member becomes a defect instead of a failure, and the authorization
     * middleware catches that defect. The error means that the caller's access was revoked, but this node has
     * not applied the revocation yet.
     */
    readonly ask: <A, E>(member: MemberId, request: Ask<A, E>) => MemberCall<A, E>
  }
>()("sealog/MemberConnection") {}
