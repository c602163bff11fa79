/** Transports for a node that has no peer connections. Proof: `test/layers/node/Node.test.ts`. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { invariant } from "../../../domain/Invariant.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Transport } from "../../../services/replication/Transport.ts"

/** The directory of a cluster's member was opened as a single node. */
export class HasOtherMembers extends ReadableError.Tagged("HasOtherMembers") {
  override get message(): string {
    return "the node is a member of a cluster with other members, so it cannot run alone; open it with a layer of `Member`, such as `Member.layerKv`"
  }
}

/** The transport for a group with a single voter. */
export const layer: Layer.Layer<Transport> = Layer.succeed(Transport, {
  send: (messages) => invariant(messages.length === 0, "a lone voter sends no messages"),
  attach: () => {},
  setPeers: (peers) => {
    if (peers.length > 0) throw new HasOtherMembers()
  },
  sendSnapshot: () => Effect.die(new Error("a lone voter has no peer to send a snapshot to")),
  connections: () => []
})

const disconnected: Transport["Service"] = {
  send: () => {},
  attach: () => {},
  setPeers: () => {},
  sendSnapshot: () =>
    Effect.die(new Error("a disconnected node has no peer to send a snapshot to")),
  connections: () => []
}

/** The transport for a node that was removed from its cluster. It logs a `Removed` event at every start. */
export const removed: Layer.Layer<Transport, never, Telemetry> = Layer.effect(
  Transport,
  Effect.map(Telemetry, ({ report }) => {
    report({ _tag: "Removed" })
    return disconnected
  })
)

/**
 * The transport for a member that is deliberately run without connecting to its peers. It sends and receives
 * nothing.
 */
export const cutOff: Layer.Layer<Transport> = Layer.succeed(Transport, disconnected)
