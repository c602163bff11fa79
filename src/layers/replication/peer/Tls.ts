/**
 * Sets up TLS between members. Each member has a pin in the member list. A pin is the hash of a public key. A
 * member must present the key that matches its pin (SPEC §9).
 *
 * Proof: `test/layers/replication/peer/Tls.test.ts`.
 */
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Pin } from "../../../domain/Ids.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as SignedMessage from "../../../domain/replication/peer/SignedMessage.ts"
import { type KeyPair, NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import * as NodeTls from "../../base/socket/NodeTls.ts"

export type { Keys } from "../../base/socket/NodeTls.ts"

/** The ALPN protocols. */
const protocols = ["sealog-peer/3"]

export const keysOf = ({ privateKey }: Pick<KeyPair, "privateKey">): NodeTls.Keys =>
  NodeTls.keysOf(privateKey, protocols)

/**
 * This node's TLS keys. You can keep this object across a key change, because its `secureContext` always uses
 * the current key.
 */
export interface OwnKeys extends NodeTls.Keys {
  readonly current: () => NodeTls.Keys
  /** Returns the TLS options for the second key that this node has during a key change, if any. */
  readonly other: () => NodeTls.Keys | undefined
  /** Returns the key that the member list has, or will have once the leader has recorded it. */
  readonly newest: () => KeyPair
}

/** This node's keys; `undefined` in a program that provides no `NodeIdentity`. */
export const ownKeys: Effect.Effect<OwnKeys | undefined> = Effect.map(
  Effect.serviceOption(NodeIdentity),
  (identity) => Option.getOrUndefined(Option.map(identity, ownKeysOf))
)

function ownKeysOf(identity: NodeIdentity["Service"]): OwnKeys {
  /** Holds one entry for each key that the node has had since it started. */
  const cache = new Map<Pin, NodeTls.Keys>()
  const cachedKeysOf = (pair: KeyPair): NodeTls.Keys => {
    const keys = cache.get(pair.pin) ?? keysOf(pair)
    cache.set(pair.pin, keys)
    return keys
  }
  const current = () => cachedKeysOf(identity)
  const other = () => identity.other && cachedKeysOf(identity.other)
  return {
    ...current(),
    get secureContext() {
      return current().secureContext
    },
    // During a key change this node has two keys. Present the key that the dialling member requests through
    // the SNI host name.
    SNICallback: (hostName, answer) => {
      const isOther =
        identity.other !== undefined && hostName === NodeKey.hostNameOf(identity.other.pin)
      answer(null, (isOther ? other() : current())?.secureContext)
    },
    current,
    other,
    newest: () => {
      const { other, pin, privateKey, sealing } = identity
      return other !== undefined && other.pin === sealing?.newestPin() ? other : { pin, privateKey }
    }
  }
}

/**
 * Returns the TLS options for dialling a peer. During a key change, the peer has two keys. The SNI host name
 * in the options asks the peer to present the key whose pin is `expected`.
 */
export const diallingFor = (keys: NodeTls.Keys, expected: Pin | undefined): NodeTls.Keys =>
  expected === undefined ? keys : { ...keys, servername: NodeKey.hostNameOf(expected) }

export const pinOf = (socket: tls.TLSSocket): Pin | undefined => NodeTls.pinOf(socket, protocols)

/** Returns the pin of the key that this end presented. */
export const ownPinOf = (socket: Socket): Pin | undefined => {
  const certificate = socket instanceof tls.TLSSocket ? socket.getX509Certificate() : undefined
  return certificate && NodeKey.pinOfCertificate(certificate)
}

/** Performs the server side of the TLS handshake, if there is one. A node without keys uses plaintext. */
export const accepted = (
  socket: Socket,
  keys: NodeTls.Keys | undefined,
  isLocal: boolean
): Effect.Effect<NodeTls.Accepted, void> =>
  keys === undefined
    ? Effect.succeed({ socket, pin: undefined })
    : NodeTls.accepted(socket, { isLocal, keys: Effect.succeed(keys), protocols })

/** Returns a secret that is unique to this TLS connection, or `undefined` on a plaintext connection. */
export const bindingOf = (socket: Socket): Buffer | undefined =>
  socket instanceof tls.TLSSocket
    ? socket.exportKeyingMaterial(
        SignedMessage.bindingBytes,
        "EXPORTER-sealog-join",
        Buffer.alloc(0)
      )
    : undefined
