/**
 * Says why a request through `MemberConnection` got no answer.
 *
 * Proof: `test/layers/base/wire/MemberFailure.test.ts`.
 */
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable
} from "../../../domain/server/api/Errors.ts"

export interface MemberFailure {
  readonly kind: "unconnected" | "silent" | "other"
  /**
   * The messages of connection errors advise a client, and members reach each other at other addresses. So
   * only their cause is passed on.
   */
  readonly cause: string
}

interface Failure {
  readonly message: string
}

export function of(failure: Failure): MemberFailure {
  if (failure instanceof EndpointUnknown)
    return { kind: "unconnected", cause: "there is no connection" }
  if (failure instanceof EndpointUnreachable || failure instanceof ConnectionLost)
    return { kind: "silent", cause: failure.cause }
  return { kind: "other", cause: failure.message }
}
