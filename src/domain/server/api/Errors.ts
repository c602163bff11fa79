/**
 * The errors of the connection between a client and a node. Errors that a node returns are defined elsewhere.
 *
 * `EndpointUnreachable` means that the write was not sent, so it was not applied. `ConnectionLost` means that
 * no response arrived, so the write may have been applied.
 *
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`, `test/layers/client/ClientFailure.test.ts`.
 */

import * as Schema from "effect/Schema"
import * as Compatibility from "../../Compatibility.ts"
import type * as Explanation from "../../Explanation.ts"
import * as ReadableError from "../../ReadableError.ts"
import { unknownOutcomeAdvice } from "../../replication/engine/Errors.ts"

/**
 * The `cause` of `EndpointUnreachable` when the key that a node presents does not match the fingerprint in
 * the client's access file.
 */
export const otherFingerprint = "it does not have the fingerprint in this access file"

/** The `cause` of a transport failure when the program has closed its client. */
export const closedClient = "this client was closed"

/** The `cause` of `EndpointUnreachable` when the node finds no grant for the client, but may be behind. */
export const mayBeBehind = "it has not caught up with a leader, so it cannot check this access file"

/** Says that `node` may be behind, and what the client can do. */
export const mayBeBehindMessage = (node: string): string =>
  `${node} did not serve the request: ${mayBeBehind}; try again, or use another node`

/**
 * A node that may be behind interrupts a request with this fiber id, if it cannot answer `NotLeader`. No
 * fiber has the id, and Effect itself interrupts with -1.
 */
export const mayBeBehindFiberId = -503_503

/** The connection failed, or the node is silent or too old. The client has not sent any write. */
export class EndpointUnreachable extends ReadableError.WithSchema<EndpointUnreachable>()(
  "EndpointUnreachable",
  { endpoint: Schema.String, cause: Schema.String }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const whole = (finding: string) => ({ finding, advice: [] })
    if (this.cause === closedClient)
      return whole(`${closedClient}; open a new client for further calls`)
    if (this.cause === mayBeBehind) return whole(mayBeBehindMessage(`the node at ${this.endpoint}`))
    if (this.cause === Compatibility.tooOld)
      return whole(
        `cannot use the node at ${this.endpoint}: ${this.cause}; ${Compatibility.advice}`
      )
    if (this.cause === otherFingerprint) {
      return whole(
        `the cluster at ${this.endpoint} does not have the fingerprint in this access file. If the cluster key was renewed, copy the new fingerprint from \`sealog access list\` into the file. If the key was not renewed, the file belongs to another cluster`
      )
    }
    const isDenied = this.cause.includes("EACCES") && this.endpoint.includes("/")
    const advice = isDenied
      ? "permission denied: only the owner of a data directory can use its socket, so run the command as the node's user"
      : 'check that the node is running, and that this is its "listen" address'
    const upgrade = this.cause.includes(Compatibility.tooOld)
      ? `. Also, ${Compatibility.advice}`
      : ""
    return {
      finding: `no node can be reached at ${this.endpoint} (${this.cause})`,
      advice: [advice + upgrade]
    }
  }
}

/** The address at which the member serves clients is not known yet. Nothing was sent. */
export class EndpointUnknown extends ReadableError.WithSchema<EndpointUnknown>()(
  "EndpointUnknown",
  {}
) {
  override get message() {
    return "this node cannot forward the request to the member that must answer it, because it does not know that member's client address yet; send the request directly to that member"
  }
}

/** The connection ended before the response arrived. A write may or may not have been applied. */
export class ConnectionLost extends ReadableError.WithSchema<ConnectionLost>()("ConnectionLost", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `the connection to ${this.endpoint} ended before the response arrived (${this.cause})`
    return { finding, advice: ["a write may or may not be applied, so read before you retry it"] }
  }
}

/** The request hit a bug in the node or in the protocol. A write may or may not have been applied. */
export class RequestDied extends ReadableError.WithSchema<RequestDied>()("RequestDied", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `the node at ${this.endpoint} could not process the request (${this.cause}); see the node's log`
  }
}

/** The write was retried until its deadline, and it is still unknown whether it was applied. */
export class WriteOutcomeUnknown extends ReadableError.WithSchema<WriteOutcomeUnknown>()(
  "WriteOutcomeUnknown",
  { afterMillis: Schema.Int, cause: Schema.String }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `no answer in ${this.afterMillis} ms (${this.cause})`
    return { finding, advice: [unknownOutcomeAdvice] }
  }
}

const listenRefusals = {
  local:
    "this node cannot authenticate clients, and anyone who can connect has full access, so only loopback addresses are allowed (127.0.0.1, [::1], localhost)",
  noKek:
    "this node has no KEK, so it cannot serve remote clients securely; start the node with --kek-file, or listen on a loopback address",
  noKeys:
    "traffic between the members cannot be encrypted, because they have no node keys yet; start the node on a loopback address, run `sealog upgrade finish`, then restart it with the address that you want",
  everywhere:
    "this is a wildcard address; pass --advertise HOST:PORT with the address that clients should use"
} as const

/** The node refuses to serve at this address with its current configuration. */
export class ListenRefused extends ReadableError.WithSchema<ListenRefused>()("ListenRefused", {
  listen: Schema.String,
  reason: Schema.optionalKey(Schema.Literals(["local", "noKek", "noKeys", "everywhere"]))
}) {
  override get message() {
    return `refused to listen on ${this.listen}: ${listenRefusals[this.reason ?? "local"]}`
  }
}

/** The address could not be bound, for example because it is in use or belongs to another machine. */
export class ListenFailure extends ReadableError.WithSchema<ListenFailure>()("ListenFailure", {
  listen: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `cannot listen on ${this.listen} (${this.cause})`
  }
}

/** The cause of the failure of a write whose sequence number has the result of another kind of write. */
export const sequenceReused = "the session already used this sequence number for a different write"
