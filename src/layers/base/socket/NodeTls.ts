/**
 * TLS 1.3 with pinned keys, as members and clients use it (SPEC §9, §21).
 *
 * Both ends present a certificate, and neither consults a certificate authority. Instead, a peer is
 * identified by its pin, the hash of its public key. The pin decides what the peer may do. Sessions are not
 * resumed, because a resumed session presents no certificate.
 *
 * The client port and the peer port use different ALPN protocol names, so each rejects connections meant for
 * the other. An unencrypted connection is never treated as encrypted.
 * Proof: `test/layers/replication/peer/Tls.test.ts`, `test/layers/base/wire/ClientTls.test.ts`.
 */
import { constants, type X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import type { Pin } from "../../../domain/Ids.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import type { Certificate } from "../../../services/encryption/ServerCertificate.ts"

/** The TLS options of one end of a connection, client or server. */
export type Keys = tls.CommonConnectionOptions &
  Pick<tls.TlsOptions, "SNICallback"> &
  Pick<tls.ConnectionOptions, "servername">

/** A private key and its certificate chain, leaf first. */
export type Shown = Pick<Certificate, "key" | "chain">

/** The first byte of a TLS handshake. No plaintext frame of a member or a client begins with it. */
const handshakeByte = 0x16
const httpRequest = /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) \//
const peekBytesMax = "OPTIONS /".length

/** Pairs a key with a self-signed certificate, for peers that verify it by its pin. */
export const shownOf = (key: NodeKey.PrivateKey): Shown => ({
  key,
  chain: NodeKey.pemOf(NodeKey.certificateOf(key))
})

export const contextOptionsOf = ({ chain, key }: Shown): tls.SecureContextOptions => ({
  key: key.export({ format: "pem", type: "pkcs8" }),
  cert: chain,
  minVersion: "TLSv1.3",
  secureOptions: constants.SSL_OP_NO_TICKET
})

export const keysOf = (key: NodeKey.PrivateKey, protocols: ReadonlyArray<string>): Keys => ({
  secureContext: tls.createSecureContext(contextOptionsOf(shownOf(key))),
  ALPNProtocols: [...protocols],
  rejectUnauthorized: false
})

/** Returns the peer's certificate, or `undefined` if the peer did not negotiate one of these protocols. */
export const certificateOf = (
  socket: tls.TLSSocket,
  protocols: ReadonlyArray<string>
): X509Certificate | undefined =>
  protocols.includes(`${socket.alpnProtocol}`) ? socket.getPeerX509Certificate() : undefined

/** Returns the peer's pin, or `undefined` if it presented no supported key or uses another protocol. */
export const pinOf = (socket: tls.TLSSocket, protocols: ReadonlyArray<string>): Pin | undefined => {
  const certificate = certificateOf(socket, protocols)
  return certificate === undefined ? undefined : NodeKey.pinOfCertificate(certificate)
}

/** An incoming connection: a TLS socket with the peer's pin, or the plaintext socket without a pin. */
export interface Accepted {
  readonly socket: Socket
  readonly pin: Pin | undefined
}

export interface Accepting {
  /**
   * Supplies the keys when a peer begins a TLS handshake. If the result is `undefined`, the connection is
   * refused.
   */
  readonly keys: Effect.Effect<Keys | undefined>
  readonly protocols: ReadonlyArray<string>
  /**
   * True if only this machine can reach the listener. A local listener also accepts plaintext connections.
   */
  readonly isLocal: boolean
  /** If set, a plaintext HTTP request receives this response, and its connection is refused. */
  readonly httpResponse?: string
}

/**
 * Accepts a TLS or plaintext connection. Fails, with no error value, if the connection is refused or closes
 * before it is accepted. The caller must add a time-out.
 */
export const accepted = (
  socket: Socket,
  { httpResponse, isLocal, keys, protocols }: Accepting
): Effect.Effect<Accepted, void> =>
  Effect.flatMap(firstBytes(socket), (first): Effect.Effect<Accepted, void> => {
    if (httpResponse !== undefined && httpRequest.test(first.toString("latin1"))) {
      socket.resume().end(httpResponse)
      return rejection
    }
    const isHandshake = first[0] === handshakeByte
    if (!isHandshake) return isLocal ? Effect.succeed({ socket, pin: undefined }) : rejection
    return Effect.flatMap(keys, (tlsKeys) =>
      tlsKeys === undefined ? rejection : handshake(socket, tlsKeys, protocols)
    )
  })

const rejection: Effect.Effect<never, void> = Effect.fail(undefined)

/** Peeks at the first bytes, at least one, and leaves them in the socket to be read. */
const firstBytes = (socket: Socket): Effect.Effect<Buffer, void> =>
  Effect.callback((resume) => {
    const fail = () => resume(rejection)
    socket.once("close", fail).on("error", fail)
    const peek = () => {
      const first: Buffer | null = socket.read(Math.min(socket.readableLength || 1, peekBytesMax))
      if (first === null) return
      socket.off("readable", peek)
      socket.unshift(first)
      resume(Effect.succeed(first))
    }
    socket.on("readable", peek)
  })

const handshake = (
  socket: Socket,
  keys: Keys,
  protocols: ReadonlyArray<string>
): Effect.Effect<Accepted, void> =>
  Effect.callback((resume) => {
    const fail = () => resume(rejection)
    if (socket.destroyed) return fail()
    const tlsSocket = new tls.TLSSocket(socket, { ...keys, isServer: true, requestCert: true })
    tlsSocket.once("close", fail).on("error", fail)
    const finish = () => {
      const pin = pinOf(tlsSocket, protocols)
      if (pin === undefined) tlsSocket.destroy()
      resume(pin === undefined ? rejection : Effect.succeed({ socket: tlsSocket, pin }))
    }
    // Defer `finish`, which may destroy the socket. During the `secure` event, Node.js is still inside the
    // handshake, and destroying the socket would crash the process.
    tlsSocket.once("secure", () => setImmediate(finish))
  })
