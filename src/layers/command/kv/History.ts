/** `sealog kv history`: how far back changes can be watched. Proof: `test/e2e/Watch.test.ts`. */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Limits from "../../../domain/Limits.ts"
import { Watch } from "../../../services/requests/Watch.ts"
import * as Client from "../Client.ts"
import * as Output from "../Output.ts"

const [minimum, maximum] = [Limits.historyBytesMin, Limits.historyBytesMax].map(
  (bytes) => bytes / Limits.mebibyte
) as [number, number]

export const command = Command.make(
  "history",
  {
    mebibytes: Argument.Int("MEBIBYTES").pipe(
      Argument.withDescription(`Keep so much from now on, ${minimum} to ${maximum}`),
      Argument.withSchema(Schema.Int.check(Schema.isBetween({ minimum, maximum }))),
      Argument.optional
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ mebibytes, ...given }) {
    const { keep } = yield* Client.service(given, Watch)
    const asked = Option.getOrUndefined(mebibytes)
    const { bytes, since } = yield* keep({
      bytes: asked === undefined ? undefined : asked * Limits.mebibyte
    })
    const kept = `changes are kept from revision ${since} on`
    yield* Output.answer({
      json: { since, bytes },
      text: `${kept}, the newest ${bytes / Limits.mebibyte} MiB of them`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription("Have changes kept for those who watch, and print since when they are")
)
