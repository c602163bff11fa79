/**
 * What members say behind their handshakes, each shown by the key that its row has the pin of (SPEC §9).
 *
 * Proof: `test/layers/peer/Tls.test.ts`.
 */
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Pin } from "../../domain/Ids.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as Proven from "../../domain/peer/Proven.ts"
import { type KeyPair, NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as NodeTls from "../socket/NodeTls.ts"

export type { Keys } from "../socket/NodeTls.ts"

/** The newest first: that is what two ends agree on which both know it. */
const protocols = ["sealog-peer/2", "sealog-peer/1"]

export const keysOf = ({ privateKey }: Pick<KeyPair, "privateKey">): NodeTls.Keys =>
  NodeTls.keysOf(privateKey, protocols)

/** How this node shows itself; the fields are those of its keys whenever they are read. */
export interface OwnKeys extends NodeTls.Keys {
  readonly current: () => NodeTls.Keys
  /** By its other key, if it has one. */
  readonly other: () => NodeTls.Keys | undefined
}

/** Of this node; `undefined` in a program that gives its nodes none. */
export const ownKeys: Effect.Effect<OwnKeys | undefined> = Effect.map(
  Effect.serviceOption(NodeIdentity),
  (identity) => Option.getOrUndefined(Option.map(identity, ownKeysOf))
)

function ownKeysOf(identity: NodeIdentity["Service"]): OwnKeys {
  /** One for each key that the node has had since it was started. */
  const made = new Map<Pin, NodeTls.Keys>()
  const madeOf = (pair: KeyPair): NodeTls.Keys => {
    const known = made.get(pair.pin) ?? keysOf(pair)
    made.set(pair.pin, known)
    return known
  }
  const current = () => madeOf(identity)
  const other = () => identity.other && madeOf(identity.other)
  return {
    ...current(),
    get secureContext() {
      return current().secureContext
    },
    // A member asks for the key that it knows this node by.
    SNICallback: (hostName, answer) => {
      const isOther =
        identity.other !== undefined && hostName === NodeKey.hostNameOf(identity.other.pin)
      answer(null, (isOther ? other() : current())?.secureContext)
    },
    current,
    other
  }
}

/** For a node that is to show the key of this pin, if one is known: it may have two. */
export const diallingFor = (keys: NodeTls.Keys, expected: Pin | undefined): NodeTls.Keys =>
  expected === undefined ? keys : { ...keys, servername: NodeKey.hostNameOf(expected) }

export const pinOf = (socket: tls.TLSSocket): Pin | undefined => NodeTls.pinOf(socket, protocols)

/** Of the key that this end has shown. */
export const ownPinOf = (socket: Socket): Pin | undefined => {
  const shown = socket instanceof tls.TLSSocket ? socket.getX509Certificate() : undefined
  return shown && NodeKey.pinOfCertificate(shown)
}

/** Does the other end know the newest version of what is said here? */
export const isCurrent = (socket: Socket): boolean =>
  socket instanceof tls.TLSSocket && socket.alpnProtocol === protocols[0]

/** A node without a key hears what is in clear. */
export const accepted = (
  socket: Socket,
  keys: NodeTls.Keys | undefined,
  isLocal: boolean
): Effect.Effect<NodeTls.Accepted, void> =>
  keys === undefined
    ? Effect.succeed({ socket, pin: undefined })
    : NodeTls.accepted(socket, { isLocal, keys: Effect.succeed(keys), protocols })

/** What only the two ends of this connection know; `undefined` of one in clear. */
export const bindingOf = (socket: Socket): Buffer | undefined =>
  socket instanceof tls.TLSSocket
    ? socket.exportKeyingMaterial(Proven.bindingBytes, "EXPORTER-sealog-join", Buffer.alloc(0))
    : undefined
