/**
 * An HTTPS server that shows what the node has to show at that moment (`ServerKeys`), and asks everybody
 * for a key.
 *
 * What must never happen: a probe that fails because the node has no certificate yet. Proof:
 * `test/e2e/Certificate.test.ts`.
 */
import { randomBytes } from "node:crypto"
import { createServer, type Server } from "node:https"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as HttpConnections from "../socket/HttpConnections.ts"
import * as NodeTls from "../socket/NodeTls.ts"
import type { ServerKeys } from "../socket/ServerKeys.ts"

export interface Options {
  readonly keys: Pick<ServerKeys, "asked" | "shown">
}

const handshakeMillisMax = 10_000

export const make = ({ keys }: Options): Server => {
  /** Of nobody: a cluster has no key before it has data keys. */
  const none = NodeTls.shownOf(NodeKey.ofSeed(randomBytes(NodeKey.seedBytes)))
  let shown = none
  const server = createServer({
    ...NodeTls.contextOptionsOf(shown),
    SNICallback: keys.asked,
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: handshakeMillisMax,
    ...HttpConnections.timeouts
  })
  // In front of the listener that begins the handshake.
  return server.prependListener("connection", () => {
    const next = keys.shown ?? none
    if (next === shown) return
    server.setSecureContext(NodeTls.contextOptionsOf(next))
    shown = next
  })
}
