/** `sealog leader transfer NAME`: hands the leadership over. Proof: `test/e2e/Members.test.ts`. */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Client from "./Client.ts"
import * as Member from "./Member.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

const transfer = Command.make(
  "transfer",
  { name: Member.name, ...Client.flags },
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const done = yield* Progress.untilAnswered(client.transferLeadership(given.name))
    yield* Output.answer({
      json: done,
      text: `${given.name} (member ${done.id}) leads now`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Hand the leadership to a voter; writes wait meanwhile"))

export const command = Command.make("leader").pipe(
  Command.withDescription("Decide who leads"),
  Command.withSubcommands([transfer])
)
