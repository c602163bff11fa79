/**
 * `sealog kv history`: shows and sets how far back watches can start.
 * Proof: `test/layers/command/WatchPast.test.ts`, `test/e2e/Watch.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Limits from "../../../domain/Limits.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"

const { min: minimum, max: maximum } = Flags.historyMebibytes

export const command = Command.make(
  "history",
  {
    mebibytes: Argument.Int("MEBIBYTES").pipe(
      Argument.withDescription(`New size limit of the history, ${minimum} to ${maximum}`),
      Argument.filter(
        (count) => count >= minimum && count <= maximum,
        () => `Expected a number of mebibytes between ${minimum} and ${maximum}`
      ),
      Argument.optional
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ mebibytes, ...options }) {
    const { keep } = yield* Client.service(options, Watch)
    const newMebibytes = Option.getOrUndefined(mebibytes)
    const { bytes, since } = yield* keep({
      bytes: newMebibytes === undefined ? undefined : newMebibytes * Limits.mebibyte
    })
    if (newMebibytes !== undefined && bytes > newMebibytes * Limits.mebibyte) {
      yield* Output.complain(
        `warning: the size limit is ${bytes / Limits.mebibyte} MiB, not ${newMebibytes} MiB, because the leader runs with --keep-history; lower that flag on every member first`
      )
    }
    const summary = `the history starts at revision ${since}`
    yield* Output.answer({
      json: { since, bytes },
      text: `${summary}; its size limit is ${bytes / Limits.mebibyte} MiB`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Turn on the change history for watches, and print the oldest revision that you can watch"
  )
)
