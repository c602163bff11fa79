/**
 * The transport errors between a client and a node, as opposed to the errors that the node returns.
 *
 * Keep "not sent" (`EndpointUnreachable`) apart from "no response" (`ConnectionLost`). Only the first
 * guarantees that a write was not applied.
 */
import * as Schema from "effect/Schema"

/** The cause reported when a node presents a key other than the one in the client's access file. */
export const otherFingerprint = "it does not have the fingerprint in this access file"

/** The connection failed, or the node does not respond on it. No request that changes anything was sent. */
export class EndpointUnreachable extends Schema.TaggedError<EndpointUnreachable>()(
  "EndpointUnreachable",
  { endpoint: Schema.String, cause: Schema.String }
) {
  override get message() {
    if (this.cause === otherFingerprint) {
      return `the cluster at ${this.endpoint} does not have the fingerprint in this access file. If it was renewed, put the new one into the file: the operator sees it with \`sealog access list\`. Otherwise the file is for another cluster`
    }
    return `no node can be reached at ${this.endpoint} (${this.cause}); check that it runs, and that this is the address it printed as "listen"`
  }
}

/** The member's client address is not known yet. Nothing was sent. */
export class EndpointUnknown extends Schema.TaggedError<EndpointUnknown>()("EndpointUnknown", {}) {
  override get message() {
    return "the node that was asked has had no connection with it since it was started, so it does not know where it serves clients; ask that node itself"
  }
}

/** The connection ended before the response arrived. A write may or may not have been applied. */
export class ConnectionLost extends Schema.TaggedError<ConnectionLost>()("ConnectionLost", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `the connection to ${this.endpoint} ended before the answer came (${this.cause}); a write may or may not be applied, read before you repeat it`
  }
}

/** The request hit a bug in the node or in the protocol. A write may or may not have been applied. */
export class RequestDied extends Schema.TaggedError<RequestDied>()("RequestDied", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `the node at ${this.endpoint} could not process the request (${this.cause}); see its log`
  }
}

/** The write was retried until its deadline, and it is still unknown whether it was applied. */
export class WriteOutcomeUnknown extends Schema.TaggedError<WriteOutcomeUnknown>()(
  "WriteOutcomeUnknown",
  { afterMillis: Schema.Int, cause: Schema.String }
) {
  override get message() {
    return `no answer in ${this.afterMillis} ms (${this.cause}); the write may or may not be applied, read before you repeat it`
  }
}

const listenRefusals = {
  local:
    "whoever can connect there is answered, so only loopback addresses are served (127.0.0.1, [::1], localhost)",
  noKek:
    "clients on other machines know the cluster by a key that is made of its data keys; start the node with --kek-file, or listen on a loopback address",
  noKeys:
    "the members have no keys yet, and ask each other in clear; start the node as before, run `sealog upgrade finish`, then start it so again",
  everywhere:
    "that is every address of this machine; say with --advertise HOST:PORT at which of them clients reach it"
} as const

/** The node refuses to serve at this address with its current configuration. */
export class ListenRefused extends Schema.TaggedError<ListenRefused>()("ListenRefused", {
  listen: Schema.String,
  reason: Schema.optionalKey(Schema.Literals(["local", "noKek", "noKeys", "everywhere"]))
}) {
  override get message() {
    return `refused to listen on ${this.listen}: ${listenRefusals[this.reason ?? "local"]}`
  }
}

/** The address could not be bound, for example because it is in use or belongs to another machine. */
export class ListenFailure extends Schema.TaggedError<ListenFailure>()("ListenFailure", {
  listen: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `cannot listen on ${this.listen} (${this.cause})`
  }
}
