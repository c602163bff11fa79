/**
 * Identifies the node that opened a peer connection, by the name in its first frame (SPEC §9). With TLS the
 * frame is unreadable, so the source address is used: each node of the nemesis dials from its own.
 *
 * This lets the proxy in front of a member treat each peer separately. Proof: `test/nemesis/Proxy.test.ts`.
 */
import * as Result from "effect/Result"
import * as Frame from "../../src/domain/peer/Frame.ts"
import * as Handshake from "../../src/domain/peer/Handshake.ts"
import * as Introduction from "../../src/domain/peer/Introduction.ts"
import { stranger } from "./ProxyConnection.ts"

const network = "127.0.1."
/** The first byte of a TLS handshake. */
const handshakeByte = 0x16

/** Returns the source address of the node `n1`, `n2`, … */
export const addressOf = (nodeName: string): string => `${network}${nodeName.slice(1)}`

/** Returns `undefined` while the first frame is incomplete, and `stranger` if it is not a greeting. */
export function originOf(head: Buffer, address?: string): string | undefined {
  if (head[0] === handshakeByte) {
    return address?.startsWith(network) === true ? `n${address.slice(network.length)}` : stranger
  }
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
