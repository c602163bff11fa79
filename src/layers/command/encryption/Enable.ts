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
import type { RewriteStatus } from "../../../domain/api/AdminApi.ts"
import type { MemberId } from "../../../domain/Ids.ts"
import * as RpcIdempotent from "../../client/Idempotent.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as CommandClient from "../Client.ts"
import * as Confirmation from "../Confirmation.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Output from "../Output.ts"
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
type Step = keyof typeof steps
const names = Object.keys(steps) as ReadonlyArray<Step>

const warning = `This encrypts the cluster while it serves. There is no way back: earlier releases cannot read its data
afterwards, and nobody can without the KEK. Back up first, with \`sealog snapshot save\`.`

/** The steps that this cluster has behind it, as the node has it that is asked. */
const doneOf = Effect.fnUntraced(function* (client: Client) {
  const { cutoverIndex, rewrite, storageEnvelopeIndex } = yield* client.encryptionStatus
  const done = new Set<Step>()
  if (storageEnvelopeIndex !== 0) done.add("storageEnvelope")
  if (cutoverIndex !== 0) done.add("dryRun").add("cutover")
  if (isOver(rewrite)) done.add("rewrite")
  if (cutoverIndex === 0) return done
  // Who is in the way of it is told when its turn comes.
  const plan = yield* Effect.option(client.scrubPlan(false))
  if (plan._tag === "Some" && plan.value.members.every(({ isClean }) => isClean)) done.add("scrub")
  return done
})

/** Since then nothing in the state is in clear, whatever key was made the active one later. */
const isOver = (rewrite: RewriteStatus | undefined): rewrite is RewriteStatus =>
  rewrite !== undefined && rewrite.endedIndex !== 0

const tell = (name: Step, note = "") =>
  Output.log(`[${names.indexOf(name) + 1}/${names.length}] ${steps[name][0]}${note}`)

/**
 * Says which step it is, takes it, and says what it brought. One that is done is asked for too: it does
 * nothing then, and tells what it brought the first time.
 */
const taken = <A extends Output.Forms, E>(name: Step, step: Effect.Effect<A, E>) =>
  tell(name).pipe(
    Effect.andThen(step),
    Effect.tap(({ text }) => Output.log(text))
  )

/** Fails as the cutover would, so that this is not begun. */
const rehearsed = (client: Client) =>
  Effect.flatMap(RpcIdempotent.ask(Phases.rehearsal(client)), ({ failure, ...forms }) =>
    failure === undefined ? Effect.succeed(forms) : Effect.fail(failure)
  )

const rewritten = Effect.fnUntraced(function* (client: Client) {
  const { rewrite } = yield* client.encryptionStatus
  if (!isOver(rewrite)) {
    const begun = yield* RpcIdempotent.ask(client.rewrite)
    return yield* Rewrite.ended(client, begun)
  }
  const { begunIndex: index, endedIndex } = rewrite
  return {
    json: { ...rewrite, index, wasAlreadyBegun: true },
    text: `nothing in the state is in clear since index ${endedIndex}`
  }
})

type Scrubbed = Effect.Success<ReturnType<typeof Scrub.scrub>>
type Audited = Effect.Success<ReturnType<typeof Audit.audited>>

/** Files that were written anew before the last value in clear was gone count for nothing. */
const tooEarly = ({ json }: Scrubbed, { found }: Audited): ReadonlySet<MemberId> => {
  const passedOver = new Set(
    json.members.filter(({ wasClean }) => wasClean).map(({ memberId }) => memberId)
  )
  const mayKeep = found.members.filter(
    ({ audit }) => audit?.logMayKeep !== undefined || audit?.stateMayKeep !== undefined
  )
  return new Set(mayKeep.map(({ id }) => id).filter((id) => passedOver.has(id)))
}

/** Of each member what was done last. */
const latest = (before: Scrubbed["json"], anew: Scrubbed["json"]) =>
  before.members.map(
    (member) => anew.members.find(({ memberId }) => memberId === member.memberId) ?? member
  )

/** Takes what is left of the way. */
const enabled = Effect.fnUntraced(function* (client: Client) {
  const storageEnvelope = yield* taken("storageEnvelope", Phases.storageEnvelope(client))
  const dryRun = yield* taken("dryRun", rehearsed(client))
  const cutover = yield* taken("cutover", Phases.raftEnvelope(client))
  const rewrite = yield* taken("rewrite", rewritten(client))
  let scrub = yield* taken("scrub", Scrub.scrub(client, { again: false }))
  yield* tell("audit")
  let audit = yield* Audit.audited(client)
  const only = tooEarly(scrub, audit)
  if (only.size > 0) {
    yield* tell("scrub", ", once more: files were written anew while values were in clear")
    const anew = yield* Scrub.scrub(client, { again: true, only })
    scrub = { ...anew, json: { ...anew.json, members: latest(scrub.json, anew.json) } }
    yield* tell("audit")
    audit = yield* Audit.audited(client)
  }
  const isClean = Audit.isClean(audit.found)
  return {
    isClean,
    json: {
      isClean,
      storageEnvelope: storageEnvelope.json,
      dryRun: dryRun.json,
      cutover: cutover.json,
      rewrite: rewrite.json,
      scrub: scrub.json,
      audit: audit.json
    },
    text: audit.text
  }
})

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
    const done = yield* doneOf(client)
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
    const answer = yield* enabled(client)
    yield* Output.answer({
      ...answer,
      json: { ...answer.json, ...(saved === undefined ? {} : { backup: saved.json }) }
    })
    if (!answer.isClean) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Encrypt a running cluster, until nothing is left in clear; can be given again"
  )
)
