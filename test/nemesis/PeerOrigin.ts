/**
 * Identifies the node that opened a peer connection, by the name in its first frame (SPEC §9). With TLS the
 * frame is unreadable, so the source address is used: each node of the nemesis dials from its own.
 *
 * This lets the proxy in front of a member treat each peer separately. Proof: `test/nemesis/Proxy.test.ts`.
 */
import * as Result from "effect/Result"
import * as Frame from "../../src/domain/replication/peer/Frame.ts"
import * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as Introduction from "../../src/domain/replication/peer/Introduction.ts"
import { stranger } from "./ProxyConnection.ts"

/** The founders are named `n1`, `n2`, …, and the nodes that join later `s1`, `s2`, … */
const networks = { n: "127.0.1.", s: "127.0.2." }
/** The first byte of a TLS handshake. */
const handshakeByte = 0x16

/** Returns the source address of a node. */
export const addressOf = (nodeName: string): string =>
  `${nodeName.startsWith("s") ? networks.s : networks.n}${nodeName.slice(1)}`

function nameAt(address: string): string {
  for (const [letter, network] of Object.entries(networks)) {
    if (address.startsWith(network)) return `${letter}${address.slice(network.length)}`
  }
  return stranger
}

/** Returns `undefined` while the first frame is incomplete, and `stranger` if it is not a greeting. */
export function originOf(head: Buffer, address = ""): string | undefined {
  if (head[0] === handshakeByte) return nameAt(address)
  const frames = new Frame.FrameReader().push(head)
  if (Result.isFailure(frames)) return stranger
  const [first] = frames.success
  if (first === undefined) return undefined
  const name =
    first.type === "introduction"
      ? Result.map(Introduction.decode(first.body), ({ nodeName }) => nodeName)
      : Result.map(Handshake.decode(first.body), ({ node }) => node.nodeName)
  return Result.getOrElse(name, () => stranger)
}
