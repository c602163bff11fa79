/**
 * Notes by which key each connected client knows the cluster, and has the leader record what is new (SPEC
 * §21).
 *
 * A connection is noted when it opens and again while it lasts, since a client that never reconnects needs
 * its old key too. A node that is cut off keeps what it has noted, and has it recorded once a leader
 * answers. Proof: `SeenClients.test.ts`, `test/e2e/YearlyKeyChange.test.ts`.
 */
import type { Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as SeenKeys from "../../domain/grants/SeenKeys.ts"
import type { Pin } from "../../domain/Ids.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"

const recordMillis = 1_000
/**
 * Open connections are noted again after this many looks. Soon, since one program of several with the same
 * file may have the new one already, and the others count from then on only by this.
 */
const looksBetween = SeenKeys.notedEachMillis / recordMillis
/** Entries that one look writes at most, so that a renewal with many clients does not hold up users. */
const entriesMax = 32

interface Client {
  readonly pin: Pin
  readonly hostName: string
}

export const make = Effect.gen(function* () {
  const { record, recorded, saw, unrecorded } = yield* AccessAdmin
  const open = new Map<Socket, Client>()

  const look = Effect.gen(function* () {
    for (const use of unrecorded().slice(0, entriesMax)) {
      yield* record(use)
      recorded(use)
    }
  })
  // No leader, or a refusal for now: the next look tries again.
  const patient = Effect.catch(look, (cause) => Effect.logDebug("client keys wait", cause))
  const lookAgain = Effect.sync(() => {
    for (const { hostName, pin } of open.values()) saw(pin, hostName)
  })
  const looks = Effect.repeat(Effect.andThen(Effect.sleep(recordMillis), patient), {
    times: looksBetween - 1
  })
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(looks, lookAgain)))

  return (socket: Socket, client: Client): void => {
    saw(client.pin, client.hostName)
    open.set(socket, client)
    socket.once("close", () => open.delete(socket))
  }
})
