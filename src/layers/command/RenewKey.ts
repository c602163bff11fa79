/**
 * `sealog access renew-key` replaces the key that identifies the cluster to its clients. Use it if that key
 * has leaked (SPEC §21).
 *
 * Proof: `test/e2e/Compromised.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as RenewKey from "../procedures/RenewKey.ts"
import * as Client from "./Client.ts"
import * as Output from "./Output.ts"
import * as Warnings from "./Warnings.ts"

export const textOf = ({ clients, fingerprint }: RenewKey.Result): string =>
  `the cluster's new fingerprint is ${fingerprint}; ${
    clients.length === 0
      ? "there are no access files to update"
      : `set "fingerprint" to this value in the access files of ${clients.join(", ")}`
  }`

export const command = Client.command(
  "renew-key",
  "Replace the key that identifies the cluster to its clients",
  Effect.fnUntraced(function* (client) {
    yield* Warnings.ofFingerprint(client)
    const renewal = yield* RenewKey.run(client)
    yield* Output.answer({ json: renewal, text: textOf(renewal) })
  })
)
