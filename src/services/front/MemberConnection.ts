/**
 * The way from this node to another member, as its client (SPEC §9, §12).
 *
 * What must never happen: a request sent twice; one told as not sent that may have been. Proof:
 * `test/contracts/MemberConnection.ts`, `test/layers/front/EncryptionSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as RpcClient from "effect/rpc/RpcClient"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../domain/api/Errors.ts"
import type { SealogApi } from "../../domain/api/SealogApi.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"

/** What that member serves; what is called through it is marked as forwarded, and as meant for it. */
export type Member = RpcClient.FromGroup<typeof SealogApi, RpcClientError>

/** After the first two nothing was sent. */
export type AskFailure = EndpointUnknown | EndpointUnreachable | ConnectionLost | RequestDied

export type Ask<A, E> = (member: Member) => Effect.Effect<A, E | RpcClientError>

/** How a request ends whose caller is judged elsewhere. */
export type Asked<A, E> = Effect.Effect<A, Exclude<E, RpcClientError | AccessDenied> | AskFailure>

export class MemberConnection extends Context.Service<
  MemberConnection,
  {
    /**
     * Asks once; what the member refuses comes as it is. Interruption interrupts the request there. That
     * the caller may not do it, which this node has yet to learn, is a defect: who judges callers catches
     * it.
     */
    readonly ask: <A, E>(member: MemberId, request: Ask<A, E>) => Asked<A, E>
  }
>()("sealog/MemberConnection") {}
