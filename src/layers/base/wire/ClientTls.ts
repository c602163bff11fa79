/**
 * The TLS handshake between a client and a node. The client verifies the cluster's fingerprint, and the node
 * identifies the client by the client's public key (SPEC §21).
 *
 * Proof: `test/layers/base/wire/ClientTls.test.ts`.
 */
import type { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import * as tls from "node:tls"
import * as Effect from "effect/Effect"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import type { Credentials } from "../../../domain/membership/access/AccessFile.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import { otherFingerprint } from "../../../domain/server/api/Errors.ts"
import * as Dial from "../socket/Dial.ts"
import * as HostLookup from "../socket/HostLookup.ts"
import * as HttpConnections from "../socket/HttpConnections.ts"
import * as NodeTls from "../socket/NodeTls.ts"
import type { ServerKeys } from "../socket/ServerKeys.ts"

const protocols = ["sealog/1"]

const httpResponse = HttpConnections.lastResponse("400 Bad Request", {
  error: "RequestInvalid",
  message:
    "this is the client port of a Sealog node, which does not serve HTTP. Run `sealog http` for the HTTP API, or `sealog ui` for the web page"
})

interface VerifiedConnection {
  readonly socket: Socket
  /** The cluster's certificate. It is kept here because Node.js returns it only once. */
  readonly certificate: X509Certificate
}

/** Connects to a node, and fails unless the node has the expected cluster fingerprint. */
export const met = Effect.fnUntraced(function* (
  credentials: Credentials,
  at: Endpoint.Endpoint
): Effect.fn.Return<VerifiedConnection, Error> {
  const resolved = yield* HostLookup.resolve(at, { isPinned: true })
  const attempt = metAt(credentials, resolved)
  if (!resolved.isOld) return yield* attempt
  // A failure at an old address says nothing about the node, and this may be the client's only attempt.
  return yield* Effect.catch(attempt, () =>
    Effect.flatMap(HostLookup.resolve(at), (current) => metAt(credentials, current))
  )
})

const metAt = (
  { fingerprint, key }: Credentials,
  { host, lookup, port }: HostLookup.Resolved
): Effect.Effect<VerifiedConnection, Error> =>
  Effect.suspend(() => {
    const servername = NodeKey.hostNameOf(fingerprint)
    const options = { ...NodeTls.keysOf(key, protocols), host, port, lookup, servername }
    return Dial.opening(() => tls.connect(options).setNoDelay(true), "secureConnect")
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

export const dialled = (credentials: Credentials, at: Endpoint.Endpoint): Dial.Connect =>
  Effect.map(met(credentials, at), ({ socket }) => socket)

/**
 * Returns the server side of the handshake, which presents the node's current certificate.
 *
 * If the node has no certificate yet, the handshake first waits for the effect `caughtUp`. The wait helps
 * because the node derives its TLS key from a data key, unless the operator provides a certificate. That data
 * key may be in a log entry that the node has not applied yet.
 */
export const makeAccepted = (
  serverKeys: ServerKeys,
  { caughtUp, isLocal }: { readonly caughtUp: Effect.Effect<void>; readonly isLocal: boolean }
) => {
  const currentKeys = (): NodeTls.Keys | undefined => {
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
    const available = currentKeys()
    return available === undefined ? Effect.map(caughtUp, currentKeys) : Effect.succeed(available)
  })
  return (socket: Socket): Effect.Effect<NodeTls.Accepted, void> =>
    NodeTls.accepted(socket, { isLocal, protocols, keys, httpResponse })
}
