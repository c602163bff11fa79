/**
 * `sealog upgrade finish`: the last step of a rolling upgrade, after which there is no way back to an
 * earlier release (SPEC §15). Proof: `test/e2e/Upgrade.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as RpcIdempotent from "../client/Idempotent.ts"
import * as Client from "./Client.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

const finish = Command.make(
  "finish",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const done = yield* Progress.untilAnswered(RpcIdempotent.ask(client.finishUpgrade))
    const verb = done.wasAlreadyActive ? "was already" : "is now"
    yield* Output.answer({
      json: done,
      text: `the cluster ${verb} at level ${done.level}; releases that do not know it refuse its directories`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Once every member runs the new release: let the cluster use what earlier ones cannot read"
  )
)

export const command = Command.make("upgrade").pipe(
  Command.withDescription("Finish the upgrade of a cluster"),
  Command.withSubcommands([finish])
)
