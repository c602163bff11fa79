/** `sealog compact` returns disk space (SPEC §18). Proof: `test/e2e/Compact.test.ts`. */
import * as Effect from "effect/Effect"
import * as Limits from "../../domain/Limits.ts"
import * as Compact from "../procedures/Compact.ts"
import * as Client from "./Client.ts"
import * as Scrub from "./encryption/Scrub.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

const sizeOf = (bytes: number | undefined): string =>
  bytes === undefined ? "an unknown size" : `${(bytes / Limits.mebibyte).toFixed(1)} MiB`

function textOf({ members }: Compact.Result): string {
  const lines = members.map(
    ({ fileBytes, fileBytesBefore, nodeName }) =>
      `${nodeName}: the files went from ${sizeOf(fileBytesBefore)} to ${sizeOf(fileBytes)}`
  )
  const retainedBytes = Math.max(...members.map((member) => member.retainedBytes ?? 0))
  if (retainedBytes >= Limits.mebibyte) {
    lines.push(
      `the watch history and the results of sessions keep ${sizeOf(retainedBytes)} on each member; \`sealog kv history\` sets the limit of the history`
    )
  }
  return lines.join("\n")
}

export const command = Client.command(
  "compact",
  "Replace the files of every member, to return unused disk space",
  Effect.fnUntraced(function* (client) {
    const result = yield* Progress.follow(Compact.make(client), (event) =>
      Scrub.showRenewal(client, event)
    )
    yield* Output.answer({ json: result, text: textOf(result) })
  })
)
