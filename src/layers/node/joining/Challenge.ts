/**
 * Answers challenges at the peer address of a node that is waiting for admission. A challenge carries the
 * cluster's wrapped data keys, and the answer says whether the node can use those keys (SPEC §14, §15).
 *
 * Only a node with an empty data directory uses this listener, so the listener exposes no data. The listener
 * closes before the transport binds the same port. The node never keeps a data key from a challenge.
 * Proof: `test/layers/node/joining/Admission.test.ts`, `test/e2e/JoinEncrypted.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Endpoint } from "../../../domain/Endpoint.ts"
import * as CapabilityAnswer from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import * as Challenge from "../../../domain/encryption/capability/Challenge.ts"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as CapabilityLive from "../../encryption/keys/CapabilityLive.ts"
import * as Listener from "../../replication/peer/Listener.ts"
import type { PeerSocket } from "../../replication/peer/Socket.ts"

/** Answers challenges at `address` until the scope closes. */
export const listen = Effect.fnUntraced(function* (address: Endpoint, node: WriterIdentity) {
  const capability = (yield* CapabilityLive.ofNewcomer)(node)
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const accept = (socket: PeerSocket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first.pipe(RunningClock.timeout(peerConnectTimeoutMillis))
      if (frame?.type !== "challenge") return
      const challenge = Challenge.decode(frame.body)
      if (Result.isFailure(challenge)) return
      const millisMax = peerConnectTimeoutMillis + SourceProbe.extraMillisOf(challenge.success)
      const answer = yield* capability
        .answer(challenge.success)
        .pipe(RunningClock.timeout(millisMax))
      socket.endWith("capability", CapabilityAnswer.encode(answer))
      yield* socket.closed.pipe(RunningClock.timeout(peerConnectTimeoutMillis))
    }).pipe(Effect.ignore)
  // An answer admits nobody, and the leader that invited this node can run under another account.
  yield* Listener.listen(address, accept, () => true)
})
