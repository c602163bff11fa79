/**
 * TLS 1.3 by keys alone, as members and clients use it (SPEC §9, §21).
 *
 * Both ends show a certificate and neither asks an authority: what a connection is worth is judged by the
 * pin of the key that it has proven. Sessions are not resumed, since a resumed one shows no certificate;
 * the protocol (ALPN) keeps ports apart. What must never happen: a connection taken for secret that is not.
 * Proof: `test/layers/peer/Tls.test.ts`, `test/layers/wire/ClientTls.test.ts`.
 */
import { constants, type X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import type { Pin } from "../../domain/Ids.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import type { Certificate } from "../../services/encryption/ServerCertificate.ts"

/** How one end shows itself, whichever it is. */
export type Keys = tls.CommonConnectionOptions &
  Pick<tls.TlsOptions, "SNICallback"> &
  Pick<tls.ConnectionOptions, "servername">

/** A key, and the certificates that go with it: its own first. */
export type Shown = Pick<Certificate, "key" | "chain">

/** The first byte of a handshake; neither a frame of members nor one of clients begins so. */
const handshakeByte = 0x16

/** Of a key that is known by its pin. */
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

/** Of the other end, if it speaks one of these protocols. */
export const certificateOf = (
  socket: tls.TLSSocket,
  protocols: ReadonlyArray<string>
): X509Certificate | undefined =>
  protocols.includes(`${socket.alpnProtocol}`) ? socket.getPeerX509Certificate() : undefined

/** `undefined` if it has shown no key of ours, or speaks something else. */
export const pinOf = (socket: tls.TLSSocket, protocols: ReadonlyArray<string>): Pin | undefined => {
  const certificate = certificateOf(socket, protocols)
  return certificate === undefined ? undefined : NodeKey.pinOfCertificate(certificate)
}

/** What has come in: as it is, or behind a handshake if that is how it begins. */
export interface Accepted {
  readonly socket: Socket
  readonly pin: Pin | undefined
}

export interface Accepting {
  /** Asked for when somebody begins a handshake. `undefined`: nobody can be answered behind one. */
  readonly keys: Effect.Effect<Keys | undefined>
  readonly protocols: ReadonlyArray<string>
  /** Nobody beyond this machine can have dialled, and what is in clear is heard. */
  readonly isLocal: boolean
}

/** Fails with nothing to say if it closes before that is known; who waits has a bound. */
export const accepted = (
  socket: Socket,
  { isLocal, keys, protocols }: Accepting
): Effect.Effect<Accepted, void> =>
  Effect.flatMap(beginsHandshake(socket), (isHandshake): Effect.Effect<Accepted, void> => {
    if (!isHandshake) return isLocal ? Effect.succeed({ socket, pin: undefined }) : hungUp
    return Effect.flatMap(keys, (shown) =>
      shown === undefined ? hungUp : shaken(socket, shown, protocols)
    )
  })

const hungUp: Effect.Effect<never, void> = Effect.fail(undefined)

/** By its first byte, which stays there to be read. */
const beginsHandshake = (socket: Socket): Effect.Effect<boolean, void> =>
  Effect.callback((resume) => {
    const fail = () => resume(hungUp)
    socket.once("close", fail).on("error", fail)
    const look = () => {
      const first: Buffer | null = socket.read(1)
      if (first === null) return
      socket.off("readable", look)
      socket.unshift(first)
      resume(Effect.succeed(first[0] === handshakeByte))
    }
    socket.on("readable", look)
  })

const shaken = (
  socket: Socket,
  keys: Keys,
  protocols: ReadonlyArray<string>
): Effect.Effect<Accepted, void> =>
  Effect.callback((resume) => {
    const fail = () => resume(hungUp)
    if (socket.destroyed) return fail()
    const secret = new tls.TLSSocket(socket, { ...keys, isServer: true, requestCert: true })
    secret.once("close", fail).on("error", fail)
    const entered = () => {
      const pin = pinOf(secret, protocols)
      if (pin === undefined) secret.destroy()
      resume(pin === undefined ? hungUp : Effect.succeed({ socket: secret, pin }))
    }
    // Later: within this event Node is in the middle of the handshake, and who hangs up then ends the
    // process.
    secret.once("secure", () => setImmediate(entered))
  })
