/** `sealog leader transfer NAME`: transfers the leadership. Proof: `test/e2e/Members.test.ts`. */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Client from "./Client.ts"
import * as Member from "./Member.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

const transfer = Command.make(
  "transfer",
  { name: Member.name, ...Client.flags },
  Effect.fnUntraced(function* (options) {
    const client = yield* Client.connect(options)
    const leader = yield* Progress.untilAnswered(
      client.call("LeaderTransfer", { nodeName: options.name })
    )
    yield* Output.answer({
      json: leader,
      text: `${options.name} (member ${leader.id}) leads now`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription("Transfer the leadership to a voter; writes wait during the transfer")
)

export const command = Command.make("leader").pipe(
  Command.withDescription("Manage the leadership"),
  Command.withSubcommands([transfer])
)
