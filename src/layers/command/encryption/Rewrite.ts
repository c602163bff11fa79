/**
 * `sealog encryption rewrite` seals all stored data with the active data key. It covers plaintext data, and
 * data that was sealed with an older key. The command returns when every member has done so (SPEC §18).
 *
 * Proof: `test/layers/command/encryption/StepResults.test.ts`, `test/e2e/Rewrite.test.ts`.
 */

import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type { RewriteStatus } from "../../../domain/server/api/AdminApi.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import type { Report } from "../../procedures/Procedure.ts"
import * as Rewrite from "../../procedures/Rewrite.ts"
import type * as RollingScrub from "../../procedures/RollingScrub.ts"
import * as Client from "../Client.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Warnings from "../Warnings.ts"
import * as Scrub from "./Scrub.ts"

const textOf = ({ endedIndex, keyId }: RewriteStatus): string =>
  `the rewrite ended at index ${endedIndex}: all values are sealed under key ${keyId}, and so are the write results that are kept for retries`

/** Renders one event of the members' copies on stderr. */
export const show = (client: RpcClientSocket.Client, event: RollingScrub.Event) => {
  if (event._tag === "ScrubPlanned") return Effect.void
  return event._tag === "MemberScrubbed" && event.member.wasClean
    ? Output.log(`${event.member.nodeName}: done already`)
    : Scrub.show(client, event)
}

/** Drops the events of progress, because the line of the member's copy shows the progress. */
export const withoutProgress =
  <Event extends { readonly _tag: string }>(
    report: Report<Exclude<Event, Rewrite.Progress>>
  ): Report<Event> =>
  (event) =>
    event._tag === "RewriteProgress"
      ? Effect.void
      : report(event as Exclude<Event, Rewrite.Progress>)

export const command = Command.make(
  "rewrite",
  Client.flags,
  Effect.fnUntraced(function* (flags) {
    const client = yield* Client.connect(flags)
    yield* Warnings.beforeStep(client)
    const result = yield* Progress.rendering(
      (event: RollingScrub.Event) => show(client, event),
      (report) => Rewrite.run(client, withoutProgress<Rewrite.Event>(report), Warnings.print)
    )
    yield* Output.answer({ json: result, text: textOf(result) })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Encrypt plaintext data with the active key, and re-encrypt data that uses an old key. The members copy their files in turn, and keep serving"
  )
)
