/**
 * `sealog encryption scrub` runs `RollingScrub` and renders its events (SPEC §18). Proof:
 * `test/e2e/Scrub.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as RollingScrub from "../../operations/RollingScrub.ts"
import * as CommandClient from "../Client.ts"
import * as MemberProgress from "../MemberProgress.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`

/** Renders one event of a scrub on stderr. */
export const show = Effect.fnUntraced(function* (
  client: RpcClientSocket.Client,
  event: RollingScrub.Event
) {
  switch (event._tag) {
    case "ScrubPlanned":
      return yield* Output.log(
        event.savedAtMillis === undefined
          ? "no member has saved a snapshot since it was started: `sealog snapshot save` is wise before this"
          : `the last snapshot is of ${new Date(event.savedAtMillis).toISOString()}`
      )
    case "MemberScrubStarted": {
      const { isNeeded, neededBytes, nodeName } = event
      if (isNeeded) {
        yield* Output.log(
          `${nodeName}: writes its files anew, which takes up to ${mebibytes(neededBytes)} meanwhile`
        )
      }
      return yield* Progress.wait(
        `${nodeName} writes its files anew`,
        MemberProgress.look(client, (all) => MemberProgress.passOf(all, "scrub"))
      )
    }
    case "MemberScrubbed": {
      const { millis, nodeName, wasClean } = event.member
      return yield* Output.log(
        wasClean
          ? `${nodeName}: has written them anew since the cutover already`
          : `${nodeName}: done in ${millis} ms`
      )
    }
  }
})

export const textOf = ({ cutoverIndex, members }: RollingScrub.Result): string => {
  const newCount = members.filter(({ wasClean }) => !wasClean).length
  return newCount === 0
    ? `no file of the ${members.length} members can hold plaintext; encryption scrub --again writes them anew all the same`
    : `${newCount} of ${members.length} members have new files, without entries up to ${cutoverIndex} or anything else that is gone`
}

export const command = Command.make(
  "scrub",
  {
    ...CommandClient.flags,
    again: Flag.Boolean("again").pipe(
      Flag.withDescription("Also members whose files were written anew since the cutover"),
      Flag.withDefault(false)
    )
  },
  Effect.fnUntraced(function* ({ again, ...flags }) {
    const client = yield* CommandClient.connect(flags)
    const result = yield* Progress.rendering(
      (event: RollingScrub.Event) => show(client, event),
      (report) => RollingScrub.run(client, { again }, report)
    )
    yield* Output.answer({ json: result, text: textOf(result) })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Write the files of every member anew, without what they held in clear before the cutover"
  )
)
