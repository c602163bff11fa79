/**
 * Tracks which cluster key each connected client uses, and asks the leader to record any change (SPEC §21). A
 * cluster key is a TLS key by which clients recognize the cluster.
 *
 * This node marks a cluster key as in use when a connection opens with that key. It repeats the mark
 * periodically while the connection stays open. If the leader is unreachable, this node informs the leader
 * later.
 * Proof: `FingerprintTracker.test.ts`, `test/e2e/YearlyKeyChange.test.ts`.
 */
import type { Socket } from "node:net"
import * as Effect from "effect/Effect"
import type { Pin } from "../../../domain/Ids.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

const recordMillis = 1_000
/**
 * The maximum number of log entries per round, so that writes are not delayed when many clients switch to a
 * new cluster key.
 */
const entriesMax = 32

interface Client {
  readonly pin: Pin
  readonly hostName: string
}

export const make = Effect.gen(function* () {
  const { record, recorded, saw, unrecorded } = yield* AccessAdmin

  const recordRound = Effect.gen(function* () {
    for (const use of unrecorded().slice(0, entriesMax)) {
      yield* record(use)
      recorded(use)
    }
  })
  // A round fails if there is no leader, or if the request is refused temporarily. The next round retries.
  const tryRound = Effect.catch(recordRound, (cause) =>
    Effect.logDebug("cannot yet record which cluster key each client uses; retrying", cause)
  )
  yield* Periodic.every("fingerprint records", recordMillis, tryRound)

  return (socket: Socket, { hostName, pin }: Client): void =>
    saw(pin, hostName, () => !socket.destroyed)
})
