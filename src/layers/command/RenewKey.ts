/**
 * `sealog access renew-key`: clients know the cluster by another key, because somebody has the old one
 * (SPEC §21).
 *
 * It is made of a new storage DEK, which nobody has who is no member. Run again after a failure, it makes
 * another one. Proof: `test/e2e/Compromised.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as Client from "./Client.ts"
import * as Output from "./Output.ts"

/** Returns how the cluster is known now, and whose files say otherwise. */
export const renewed = Effect.fnUntraced(function* (client: RpcClientSocket.Client) {
  const { keyId } = yield* client.rotateDek({ purpose: "storage" })
  const fingerprint = yield* client.renewClusterKey(keyId)
  const clients = (yield* client.accesses).map(({ name }) => name)
  return { fingerprint, clients }
})

export const textOf = ({
  clients,
  fingerprint
}: {
  readonly clients: ReadonlyArray<string>
  readonly fingerprint: string
}): string =>
  `clients know the cluster by ${fingerprint} from now on; ${
    clients.length === 0
      ? "nobody has an access file"
      : `put that as "fingerprint" into the access files of ${clients.join(", ")}`
  }`

export const command = Command.make(
  "renew-key",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const done = yield* renewed(client)
    yield* Output.answer({ json: done, text: textOf(done) })
  }, Effect.scoped)
).pipe(Command.withDescription("Make another key by which clients know the cluster"))
