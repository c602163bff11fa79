/** `sealog purge` erases deleted data (SPEC §27). Proof: `test/e2e/Purge.test.ts`. */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import { graceMillisDefault, graceMillisMax } from "../../domain/replication/log/PurgeCommand.ts"
import type { Client as ProcedureClient } from "../procedures/ProcedureClient.ts"
import * as Purge from "../procedures/Purge.ts"
import * as Client from "./Client.ts"
import * as Audit from "./encryption/Audit.ts"
import * as Scrub from "./encryption/Scrub.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as Warnings from "./Warnings.ts"

const titles = {
  copies:
    "[1/3] removing the copies of deleted data; after an interruption, run `sealog purge --resume`",
  files: "[2/3] replacing the files of every member",
  check: "[3/3] checking every member"
} as const

const progressTexts: Record<Purge.Progress["activity"], (count: number) => string> = {
  grace: (count) => `waiting ${count} s for retries and watchers`,
  results: (count) => `dropping the results that are kept for retries; sessions left: ${count}`,
  history: (count) => `dropping the watch history; revisions left: at most ${count}`,
  rewrite: (count) => `waiting for an unfinished rewrite; rows left: about ${count}`
}

/** The events of one activity get a line about every ten seconds. */
const eventsPerLine = 20

/** Returns a function that renders the events of one run on stderr. */
const rendererOf = (client: ProcedureClient) => {
  let last = { activity: "", count: 0 }
  return Effect.fnUntraced(function* (event: Purge.Event) {
    if (event._tag === "Step") {
      if (event.step === "begin") return yield* Progress.waitForAnswer
      yield* Output.log(titles[event.step])
      return yield* event.step === "check" ? Audit.showProgress(client) : Progress.waitForAnswer
    }
    if (event._tag === "PurgeProgress") {
      const { activity, leftCount } = event
      last = { activity, count: activity === last.activity ? last.count + 1 : 0 }
      const isShown = leftCount > 0 && last.count % eventsPerLine === 0
      if (isShown) yield* Output.log(progressTexts[activity](leftCount))
      return yield* Progress.waitForAnswer
    }
    yield* Scrub.showRenewal(client, event)
    if (event._tag !== "MemberScrubbed") return
    const { millis, nodeName, wasClean } = event.member
    yield* Output.log(`${nodeName}: ${wasClean ? "has new files already" : `done in ${millis} ms`}`)
  })
}

const textOf = ({ members, outOfReach, revision, wasFinished }: Purge.Result): string =>
  [
    `what was deleted or overwritten up to revision ${revision} is gone from the files of every member (${members
      .map(({ nodeName }) => nodeName)
      .toSorted()
      .join(", ")})`,
    ...(wasFinished
      ? [
          "this purge had already finished; to erase later deletions, run `sealog purge` without --resume"
        ]
      : []),
    "a purge cannot reach:",
    ...outOfReach.map((place) => `  - ${place}`)
  ].join("\n")

export const command = Command.make(
  "purge",
  {
    ...Client.flags,
    grace: Flag.Int("grace").pipe(
      Flag.withMetavar("SECONDS"),
      Flag.filter(
        (seconds) => seconds >= 0 && 1_000 * seconds <= graceMillisMax,
        () => `Expected 0 to ${graceMillisMax / 1_000} seconds`
      ),
      Flag.withDefault(graceMillisDefault / 1_000),
      Flag.withDescription("Time for retries and watchers to catch up")
    ),
    resume: Flags.toggle(
      "resume",
      "Continue the latest purge, with its revision and its grace period"
    )
  },
  Effect.fnUntraced(function* ({ grace, resume, ...flags }) {
    const client = yield* Client.connect(flags)
    yield* Warnings.ofRestarts(client)
    const purge = Purge.make(client, { graceMillis: 1_000 * grace, resume })
    const result = yield* Progress.follow(purge, rendererOf(client))
    yield* Output.answer({ json: result, text: textOf(result) })
  }, Effect.scoped)
).pipe(Command.withDescription("Erase deleted and overwritten data from every member"))
