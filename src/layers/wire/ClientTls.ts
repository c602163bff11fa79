/**
 * The handshakes of clients: they know the cluster by its fingerprint, and are known by their keys (SPEC
 * §21).
 *
 * Proof: `test/layers/wire/ClientTls.test.ts`.
 */
import type { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import type { Credentials } from "../../domain/access/AccessFile.ts"
import { otherFingerprint } from "../../domain/api/Errors.ts"
import type * as Endpoint from "../../domain/Endpoint.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as SocketDial from "../socket/Dial.ts"
import * as NodeTls from "../socket/NodeTls.ts"
import type { ServerKeys } from "../socket/ServerKeys.ts"

const protocols = ["sealog/1"]

interface Met {
  readonly socket: Socket
  /** Of the cluster. Node hands it out once. */
  readonly certificate: X509Certificate
}

/** Connected with a node of that very cluster, or fails. */
export const met = (
  { fingerprint, key }: Credentials,
  { host, port }: Endpoint.Endpoint
): Effect.Effect<Met, Error> =>
  Effect.suspend(() => {
    const servername = NodeKey.hostNameOf(fingerprint)
    const options = { ...NodeTls.keysOf(key, protocols), host, port, servername }
    return SocketDial.opening(() => tls.connect(options).setNoDelay(true), "secureConnect")
  }).pipe(
    Effect.flatMap((socket) => {
      const certificate = NodeTls.certificateOf(socket, protocols)
      if (certificate !== undefined && NodeKey.pinOfCertificate(certificate) === fingerprint) {
        return Effect.succeed({ socket, certificate })
      }
      socket.destroy()
      return Effect.fail(new Error(otherFingerprint))
    })
  )

export const dialled = (credentials: Credentials, at: Endpoint.Endpoint): SocketDial.Connect =>
  Effect.map(met(credentials, at), ({ socket }) => socket)

/**
 * How a node answers handshakes, by what it has to show then. `caughtUp`: a node that has nothing to show may
 * have yet to apply what the cluster has, and the client has its access file already.
 */
export const makeAccepted = (
  serverKeys: ServerKeys,
  { caughtUp, isLocal }: { readonly caughtUp: Effect.Effect<void>; readonly isLocal: boolean }
) => {
  const keysNow = (): NodeTls.Keys | undefined => {
    const { shown } = serverKeys
    return (
      shown && {
        secureContext: serverKeys.contextOf(shown),
        SNICallback: serverKeys.asked,
        ALPNProtocols: protocols,
        rejectUnauthorized: false
      }
    )
  }
  const keys = Effect.suspend(() => {
    const now = keysNow()
    return now === undefined ? Effect.map(caughtUp, keysNow) : Effect.succeed(now)
  })
  return (socket: Socket): Effect.Effect<NodeTls.Accepted, void> =>
    NodeTls.accepted(socket, { isLocal, protocols, keys })
}
