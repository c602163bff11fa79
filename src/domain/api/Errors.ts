/**
 * What can go wrong between a client and a node, before and beside the answers of the node itself.
 *
 * Never confuse "was not sent" (`EndpointUnreachable`) with "no answer came" (`ConnectionLost`): only
 * after the first is it certain that a write is not applied.
 */
import * as Schema from "effect/Schema"

/** The cause if nodes answer, and show another key than the one that the access file of the client names. */
export const otherFingerprint = "it does not have the fingerprint in this access file"

/** No connection could be made, or nobody answers on it; nothing was sent that changes anything. */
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

/** Nobody has said yet where that member serves clients; nothing was sent. */
export class EndpointUnknown extends Schema.TaggedError<EndpointUnknown>()("EndpointUnknown", {}) {
  override get message() {
    return "the node that was asked has had no connection with it since it was started, so it does not know where it serves clients; ask that node itself"
  }
}

/** The connection ended before the answer came; a write may or may not be applied. */
export class ConnectionLost extends Schema.TaggedError<ConnectionLost>()("ConnectionLost", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `the connection to ${this.endpoint} ended before the answer came (${this.cause}); a write may or may not be applied, read before you repeat it`
  }
}

/** The node, or the conversation with it, met a bug; a write may or may not be applied. */
export class RequestDied extends Schema.TaggedError<RequestDied>()("RequestDied", {
  endpoint: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `the node at ${this.endpoint} could not process the request (${this.cause}); see its log`
  }
}

/** The write was repeated as long as it may be, and whether it is applied is still not known. */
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

/** Nobody is to be served at this address so. */
export class ListenRefused extends Schema.TaggedError<ListenRefused>()("ListenRefused", {
  listen: Schema.String,
  reason: Schema.optionalKey(Schema.Literals(["local", "noKek", "noKeys", "everywhere"]))
}) {
  override get message() {
    return `refused to listen on ${this.listen}: ${listenRefusals[this.reason ?? "local"]}`
  }
}

/** The address could not be bound: in use, or not of this machine. */
export class ListenFailure extends Schema.TaggedError<ListenFailure>()("ListenFailure", {
  listen: Schema.String,
  cause: Schema.String
}) {
  override get message() {
    return `cannot listen on ${this.listen} (${this.cause})`
  }
}
