/**
 * `sealog secret generate`: creates the shared secret that nodes need to found a cluster across machines
 * (SPEC §15).
 *
 * Proof: `test/layers/command/Secret.test.ts`, `test/e2e/Invited.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as JoinSecret from "../../domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import * as NewFile from "../procedures/NewFile.ts"
import { ofNewFile } from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

class SecretFileFailure extends ofNewFile("SecretFileFailure", "secret") {}

const generate = Command.make(
  "generate",
  { out: Flags.newFile },
  Effect.fnUntraced(function* ({ out: path }) {
    const { text } = JoinSecret.make(randomBytes(NodeKey.seedBytes))
    yield* Effect.mapError(
      NewFile.write(path, (write) => write(Buffer.from(`${text}\n`))),
      (cause) => new SecretFileFailure({ path, cause })
    )
    yield* Output.answer({
      json: { out: path },
      text: `wrote a new secret to ${path}; copy it to every founding node and pass it with --bootstrap-secret`
    })
  })
).pipe(Command.withDescription("Create the secret that the founding members of a cluster share"))

export const command = Command.make("secret").pipe(
  Command.withDescription("Manage bootstrap secrets"),
  Command.withSubcommands([generate])
)
