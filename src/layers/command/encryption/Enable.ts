/**
 * `sealog encryption enable`: the whole way from clear to "nothing is left in clear" (SPEC §12, §18).
 *
 * It takes the steps of the single commands, each of which is done once however often it is asked for. So it
 * can be stopped at any point and given again. What must never happen: a cutover that nobody has confirmed,
 * or that the dry run has refused; exit code 0 while something is left. Proof:
 * `test/e2e/EncryptionEnable.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as EncryptEverything from "../../operations/EncryptEverything.ts"
import * as CommandClient from "../Client.ts"
import * as Confirmation from "../Confirmation.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Snapshot from "../Snapshot.ts"
import * as Audit from "./Audit.ts"
import * as Phases from "./Phases.ts"
import * as Rewrite from "./Rewrite.ts"
import * as Scrub from "./Scrub.ts"

type Client = RpcClientSocket.Client

/** In their order, and what each is for. */
const steps = {
  storageEnvelope: ["storage envelope", "values written from now on are sealed"],
  dryRun: ["dry run of the cutover", "every node says whether it can take part"],
  cutover: ["cutover", "the entries of the log are sealed too; writes wait for a moment"],
  rewrite: ["rewrite", "values from before are sealed"],
  scrub: ["scrub", "every member writes its files anew, one after the other"],
  audit: ["audit", "every member looks for what is left in clear"]
} as const
type Step = EncryptEverything.StepName
const names = EncryptEverything.steps

const warning = `This encrypts the cluster while it serves. There is no way back: earlier releases cannot read its data
afterwards, and nobody can without the KEK. Back up first, with \`sealog snapshot save\`.`

const textOf = (event: Exclude<EncryptEverything.StepDone, { readonly step: "audit" }>): string => {
  switch (event.step) {
    case "storageEnvelope":
      return Phases.storageEnvelope(event.outcome).text
    case "dryRun":
      return Phases.rehearsal(event.outcome).text
    case "cutover":
      return Phases.raftEnvelope(event.outcome).text
    case "rewrite":
      return `nothing in the state is in clear since index ${event.outcome.endedIndex}`
    case "scrub":
      return Scrub.textOf(event.outcome)
  }
}

/** Returns a function that renders the events of one run on stderr. */
const rendererOf = (client: Client) => {
  let hasAudited = false
  const showStep = Effect.fnUntraced(function* (step: Step) {
    const note =
      step === "scrub" && hasAudited
        ? ", once more: files were written anew while values were in clear"
        : ""
    yield* Output.log(`[${names.indexOf(step) + 1}/${names.length}] ${steps[step][0]}${note}`)
    if (step === "storageEnvelope" || step === "cutover") yield* Progress.waitForAnswer
    if (step !== "audit") return
    hasAudited = true
    yield* Audit.showProgress(client)
  })
  return (event: EncryptEverything.Event) => {
    switch (event._tag) {
      case "Step":
        return showStep(event.step)
      case "StepDone":
        // The last audit is the command's answer, on stdout.
        return event.step === "audit" ? Effect.void : Output.log(textOf(event))
      case "RewriteProgress":
        return Rewrite.show(event)
      default:
        return Scrub.show(client, event)
    }
  }
}

/** What is left, and what it means. */
const announcementOf = (done: ReadonlySet<Step>): string => {
  const lines = names.map((name, at) => {
    const [title, purpose] = steps[name]
    return `  ${at + 1}. ${title}: ${done.has(name) ? "done already, skipped" : purpose}`
  })
  return [...(isWayLeft(done) ? [warning] : []), ...lines].join("\n")
}

/** An audit changes nothing. */
const isWayLeft = (done: ReadonlySet<Step>) =>
  names.some((name) => name !== "audit" && !done.has(name))

/** Whoever is asked and names no file has a backup already. */
const askedForBackup = Effect.map(
  Confirmation.typed("Back up first, into which new file? (nothing: you have a backup)"),
  (typed) => typed.trim() || undefined
)

export const command = Command.make(
  "enable",
  {
    ...CommandClient.flags,
    backup: CommandClient.given(
      Flag.String("backup").pipe(
        Flag.withMetavar("FILE"),
        Flag.withDescription("Save the cluster into this new file first, as `snapshot save` does")
      )
    ),
    isConfirmed: Confirmation.isGiven
  },
  Effect.fnUntraced(function* ({ backup, isConfirmed, ...given }) {
    const client = yield* CommandClient.connect(given)
    const done = yield* EncryptEverything.completedSteps(client)
    if (isWayLeft(done)) yield* Confirmation.possible(isConfirmed)
    yield* Output.log(announcementOf(done))
    const isAsked = isWayLeft(done) && !isConfirmed
    if (isAsked) yield* Confirmation.ask("Encrypt the cluster?")
    // Only before it begins: whoever gives the command again has the backup of the first time.
    const path = done.has("storageEnvelope")
      ? undefined
      : (backup ?? (isAsked ? yield* askedForBackup : undefined))
    const saved = path === undefined ? undefined : yield* Snapshot.backup(client, path)
    if (saved !== undefined) yield* Output.log(saved.text)
    const result = yield* Progress.follow(EncryptEverything.make(client), rendererOf(client))
    const audit = Audit.answerOf(result.audit)
    yield* Output.answer({
      json: {
        ...result,
        dryRun: Phases.rehearsal(result.dryRun).json,
        audit: audit.json,
        ...(saved === undefined ? {} : { backup: saved.json })
      },
      text: audit.text
    })
    if (!result.isClean) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Encrypt a running cluster, until nothing is left in clear; can be given again"
  )
)
