/**
 * Keeps a clone of a member from locking out its original (SPEC §3).
 *
 * A clone has its original's key, claims its address, and has a higher boot count. If this node stored that
 * count, it would refuse the original as rolled back. So the member is the process that answers at the
 * member's address. A greeting can announce a new start only after a dial to that address has failed.
 * Proof: `test/layers/replication/peer/CloneGuard.test.ts`.
 */
import * as Effect from "effect/Effect"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import type * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import { PeerBoots } from "../../../services/node/PeerBoots.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import type { PeerSender } from "./Sender.ts"
import type { PeerSocket } from "./Socket.ts"
import type { PeerTable } from "./Table.ts"

/** Whether to close the connection without an answer. Ask only about a greeting that is otherwise valid. */
type IsIgnored = (node: Handshake.Node, socket: PeerSocket) => Effect.Effect<boolean>

const warningMillisMin = 600_000

export const make = Effect.fnUntraced(function* (
  table: PeerTable
): Effect.fn.Return<IsIgnored, never, PeerBoots> {
  const { seenOf } = yield* PeerBoots
  const nowMillis = yield* MonotonicClock.now
  const throttles = new WeakMap<PeerSender, LogThrottle>()
  const isWarningDue = (sender: PeerSender): boolean => {
    const throttle = throttles.get(sender) ?? new LogThrottle(warningMillisMin)
    throttles.set(sender, throttle)
    return throttle.toReport(nowMillis()) !== undefined
  }
  return Effect.fnUntraced(function* (node: Handshake.Node, socket: PeerSocket) {
    const sender = table.senderOf(node.memberId)
    const seen = seenOf(node.incarnation)
    const isNewStart = seen !== undefined && seen.openingId !== node.openingId
    if (!isNewStart || sender === undefined || sender.hasDialFailed) return false
    if (sender.connection().isConnected && isWarningDue(sender)) {
      yield* Effect.logWarning(
        `a process at ${socket.remoteAddress ?? "an unknown address"} claims to be node ${node.nodeName} (member ${node.memberId}), and is ignored while another process answers at that member's address. If it is a clone, stop it before you restart ${node.nodeName}. A member that has just restarted rejoins by itself`
      )
    }
    return true
  })
})
