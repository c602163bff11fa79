/**
 * `sealog encryption rewrite` re-encrypts stored data with the active data key. It covers plaintext data, and
 * data that was sealed with an older key. The command waits until the rewrite has ended (SPEC §18).
 *
 * The cluster does the work, so stopping the command does not stop the rewrite. Running the command again
 * shows the progress.
 * Proof: `test/layers/command/encryption/StepResults.test.ts`, `test/e2e/Rewrite.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type { RewriteStatus } from "../../../domain/api/AdminApi.ts"
import * as Idempotent from "../../client/Idempotent.ts"
import * as RewriteWait from "../../procedures/RewriteWait.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Warnings from "../Warnings.ts"
import * as Tables from "./Tables.ts"

const lineOf = (rewrite: RewriteStatus): string => {
  const { rowCount, rowsPerSecond, seenCount } = rewrite
  const pace =
    rowsPerSecond === undefined
      ? ""
      : `, ${Tables.rateOf(rowsPerSecond)}/s, left: ${Tables.timeLeftOf(rewrite)}`
  return `${seenCount} of about ${rowCount} values and results${pace}`
}

export const show = ({ status }: RewriteWait.Progress) => Output.log(lineOf(status))

/**
 * Formats the result of a rewrite. The key id comes from the final status, because the key might have been
 * rotated during the rewrite.
 */
const textOf = ({ endedIndex, keyId }: RewriteStatus): string =>
  `the rewrite ended at index ${endedIndex}: all values are sealed under key ${keyId}, and so are the write results that are kept for retries`

export const command = Command.make(
  "rewrite",
  {
    ...Client.flags,
    detach: Flags.plainToggle("detach", "Start the rewrite and return without waiting for it")
  },
  Effect.fnUntraced(function* (flags) {
    const client = yield* Client.connect(flags)
    yield* Warnings.beforeStep(client)
    const start = yield* Progress.untilAnswered(Idempotent.ask(client.rewrite))
    if (flags.detach) {
      const summary = start.wasAlreadyBegun
        ? `the rewrite with key ${start.keyId} was already started at index ${start.index}`
        : `rewrite started: everything will be sealed with key ${start.keyId}`
      return yield* Output.answer({
        json: start,
        text: `${summary}; \`encryption status\` shows the progress`
      })
    }
    const status = yield* RewriteWait.run(client, start.index, show)
    yield* Output.answer({ json: { ...start, ...status }, text: textOf(status) })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Encrypt plaintext data with the active key, and re-encrypt data that uses an old key. The cluster keeps running"
  )
)
