/**
 * Finds the peers that are too old to work with (SPEC §9). A greeting does not name a release, so this node
 * sends a challenge without keys to each process of a peer, before it sends that process any message.
 *
 * A peer that does not answer is accepted, because a peer answers only the members that it knows.
 * Proof: `test/releases/TooOldNodes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Compatibility from "../../../domain/Compatibility.ts"
import * as Challenge from "../../../domain/encryption/capability/Challenge.ts"
import type { MemberId, OpeningId } from "../../../domain/Ids.ts"
import { PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import type * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { Peer } from "../../../services/replication/Transport.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as MemberChallengeSocket from "./MemberChallengeSocket.ts"

export interface ReleaseCheck {
  /** Asks the process that has greeted as `node`, unless it has answered before. Fails if it is too old. */
  readonly run: (peer: Peer, node: Handshake.Node) => Effect.Effect<void, PeerRefused>
  /** Returns a refusal if this process is known to be too old. */
  readonly refusalOf: (node: Handshake.Node) => PeerRefused | undefined
}

export const make = Effect.gen(function* () {
  const { clusterId } = yield* Boot
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const { ask } = yield* MemberChallengeSocket.make
  // The answer holds no proof, and has its own connection, so the challenge need not be random.
  const challenge = {
    requestId: 0n,
    nonce: Buffer.alloc(Challenge.nonceBytes),
    clusterId,
    keys: []
  }
  /** The newest answer of each member that this node has dialled. */
  const versions = new Map<
    MemberId,
    { readonly openingId: OpeningId; readonly softwareVersion: string }
  >()
  const versionOf = ({ memberId, openingId }: Handshake.Node): string => {
    const known = versions.get(memberId)
    return known?.openingId === openingId ? known.softwareVersion : ""
  }
  const refusalOf: ReleaseCheck["refusalOf"] = (node) =>
    Compatibility.isTooOld({ softwareVersion: versionOf(node) })
      ? new PeerRefused({ reason: "protocolUnknown", peer: node.nodeName, memberId: node.memberId })
      : undefined
  const run: ReleaseCheck["run"] = Effect.fnUntraced(function* (peer, node) {
    if (versionOf(node) !== "") return
    const answer = yield* ask({ ...node, address: peer.address, pin: peer.pin }, challenge).pipe(
      RunningClock.timeout(peerConnectTimeoutMillis),
      Effect.option
    )
    if (Option.isNone(answer)) return
    const { memberId, openingId } = node
    versions.set(memberId, { openingId, softwareVersion: answer.value.softwareVersion })
    const refusal = refusalOf(node)
    if (refusal !== undefined) return yield* refusal
  })
  return { run, refusalOf } satisfies ReleaseCheck
})
