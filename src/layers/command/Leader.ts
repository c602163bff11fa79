/** `sealog leader transfer NAME`: hands the leadership over. Proof: `test/e2e/Members.test.ts`. */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as CommandClient from "./Client.ts"
import * as CommandMember from "./Member.ts"
import * as CommandOutput from "./Output.ts"
import * as Progress from "./Progress.ts"

const transfer = Command.make(
  "transfer",
  { name: CommandMember.name, ...CommandClient.flags },
  Effect.fnUntraced(function* (given) {
    const client = yield* CommandClient.connect(given)
    const done = yield* Progress.untilAnswered(client.transferLeadership(given.name))
    yield* CommandOutput.answer({
      json: done,
      text: `${given.name} (member ${done.id}) leads now`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Hand the leadership to a voter; writes wait meanwhile"))

export const command = Command.make("leader").pipe(
  Command.withDescription("Decide who leads"),
  Command.withSubcommands([transfer])
)
