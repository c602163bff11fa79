/**
 * How a command ends: one sentence on stderr and an exit code, never a stack trace or a help page; with
 * `--json` one line on stdout too, `{"error":NAME,"message":SENTENCE}`.
 *
 * In brackets at the end of the sentence is the name of the error: operators find its row in
 * docs/REFERENCE.md by it, and a script tells "nothing happened" from "open".
 * Exit codes: 0 done · 1 refused, failed or not found · 70 the node halted at an entry it could not
 * apply, or met a bug (SPEC §11) · 75 try again: names cannot be looked up · 130 interrupted. Proof:
 * `test/e2e/`.
 */
import * as Cause from "effect/Cause"
import * as CliError from "effect/cli/CliError"
import * as CliOutput from "effect/cli/CliOutput"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Layer from "effect/Layer"
import * as Predicate from "effect/Predicate"
import * as Runtime from "effect/Runtime"
import { ListenFailure } from "../../domain/api/Errors.ts"
import * as Halt from "../../domain/engine/Halt.ts"
import { NodeHalted } from "../node/NodeHalted.ts"
import * as NameLookup from "../socket/NameLookup.ts"
import * as Arguments from "./Arguments.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"
import type { CommandProcess } from "./Process.ts"

const exitCodeInterrupted = 130
const exitCodeRefused = 1
/** As `EX_TEMPFAIL` of sysexits: to be started again. */
const exitCodeForNow = 75

/** A node has one KEK, from one place. */
export class TwoKekSources extends Data.TaggedError("TwoKekSources") {
  override get message() {
    return "more than one of --kek-file, --kek-env, --kek-command and --kek-pkcs11 was given; give the one that has the KEK"
  }
}

/** A certificate is nothing without its key, and a key nothing without it. */
export class TlsFileMissing extends Data.TaggedError("TlsFileMissing") {
  override get message() {
    return "a certificate has a key: give both --tls-cert-file and --tls-key-file"
  }
}

/** A command whose answer is "no": it has said so already. */
export class AnswerIsNo extends Data.TaggedError("AnswerIsNo") {
  override readonly [Runtime.errorReported] = false
}

/** A command that was run by another one has said what it had to say: this is its exit code. */
export class ChildEnded extends Data.TaggedError("ChildEnded")<{ readonly code: number }> {
  override readonly [Runtime.errorReported] = false
  override get [Runtime.errorExitCode]() {
    return this.code
  }
}

/** A failure that the answer on stdout has told to programs; people have not heard of it. */
export class AnswerTellsFailure extends Data.TaggedError("AnswerTellsFailure")<{
  readonly cause: Error
}> {}

/** A failure as programs read it. */
export const jsonOf = (error: unknown): { readonly error: string; readonly message: string } => ({
  error: nameOf(failureOf(error)),
  message: error instanceof Error ? error.message : String(error)
})

/** What was wrong with the command line, in one sentence; help is printed only when asked for. */
export const presenter: Layer.Layer<never> = CliOutput.layerPresenter({
  present: (event) =>
    isInvalid(event)
      ? tell(
          { error: "CommandLineInvalid", message: problemOf(event) },
          `${problemOf(event)} (usage: ${event.commandPath.join(" ")} --help)`
        )
      : CliOutput.defaultPresenter.present(event)
})

type Invalid =
  | CliOutput.Presenter.InvalidInvocation
  | (CliOutput.Presenter.Help & { readonly reason: "Implicit" })

/** Help that nobody asked for is of a line that lacks its subcommand. */
const isInvalid = (event: CliOutput.Presenter.Event): event is Invalid =>
  event._tag === "InvalidInvocation" || (event._tag === "Help" && event.reason === "Implicit")

const problemOf = (event: Invalid): string => {
  if (event._tag === "Help") {
    const known = event.helpDoc.subcommands?.flatMap(({ commands }) => commands) ?? []
    return `name a subcommand: ${known.map(({ name }) => name).join(", ")}`
  }
  // The flags of one that is not known are not known either.
  const misspelt = event.errors.filter(({ _tag }) => _tag === "UnknownSubcommand")
  return (misspelt.length > 0 ? misspelt : event.errors).map(sentenceOf).join("; ")
}

/** What is looked for without the word `kv`. */
const ofKeys: ReadonlySet<string> = new Set([
  ...["put", "get", "delete", "range", "watch"],
  ...["txn", "export", "import"]
])

/** Some of effect/cli's messages span lines, and all of them lack a full stop. */
const sentenceOf = (error: CliError.CliError) => {
  if (error._tag === "UnknownSubcommand" && ofKeys.has(error.subcommand)) {
    return `Unknown subcommand "${error.subcommand}"; did you mean \`sealog kv ${error.subcommand}\`?`
  }
  const sentence = error.message.replace(/\s+/g, " ").trim()
  const isEndpoint = error._tag === "MissingOption" && error.option === "endpoint"
  return isEndpoint ? `${sentence}; give it, or set ${Flags.endpointVariable}` : sentence
}

/** Says why the command failed, unless it has been said. */
export const report = <A, E, R>(command: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.tapCause(command, (cause) => {
    if (Cause.hasInterruptsOnly(cause)) return Effect.void
    const error = Cause.squash(cause)
    const isSaid = error instanceof AnswerIsNo || error instanceof ChildEnded
    if (isSaid || isOfTheLine(error)) return Effect.void
    if (error instanceof AnswerTellsFailure) {
      return Output.complain(withName(error.cause))
    }
    const json = jsonOf(error)
    return tell(json, isBug(cause) ? `this is a bug: ${json.message}` : withName(error))
  })

/** To programs if they ask, and to people. */
const tell = (json: ReturnType<typeof jsonOf>, sentence: string): Effect.Effect<void> => {
  // A stdout that cannot be written may be what the sentence is about.
  const line = Effect.ignore(Output.line(JSON.stringify(json)))
  const complaint = Output.complain(sentence)
  return Effect.flatMap(Arguments.typed, (typed) =>
    Arguments.isJsonAsked(typed) ? Effect.andThen(line, complaint) : complaint
  )
}

/** What halted a node is what its operator looks for. */
const failureOf = (error: unknown) => (error instanceof NodeHalted ? error.cause : error)

const hasTag = (error: unknown): error is { readonly _tag: string } =>
  Predicate.hasProperty(error, "_tag") && typeof error._tag === "string"

const nameOf = (failure: unknown): string => {
  if (hasTag(failure)) return failure._tag
  return failure instanceof Error ? failure.name : "Error"
}

const withName = (error: unknown): string => {
  const { error: name, message } = jsonOf(error)
  return hasTag(failureOf(error)) ? `${message} (${name})` : message
}

/** The presenter has said what is wrong with the command line. */
const isOfTheLine = (error: unknown) => CliError.isCliError(error) && error._tag === "ShowHelp"

const isBug = <E>(cause: Cause.Cause<E>) => Cause.hasDies(cause) && !Cause.hasFails(cause)

const codeOf = <E>(cause: Cause.Cause<E>, error: unknown) => {
  if (isBug(cause)) return Halt.exitCode
  if (error instanceof ListenFailure && NameLookup.isForNow(error)) return exitCodeForNow
  return isOfTheLine(error) ? exitCodeRefused : Runtime.getErrorExitCode(error)
}

/** A command for which an interruption is the normal end sets `exitCode` of its process to 0. */
export const teardownOf =
  (process: Pick<CommandProcess, "exitCode">): Runtime.Teardown =>
  (exit, onExit) => {
    if (Exit.isSuccess(exit)) return onExit(0)
    if (Cause.hasInterruptsOnly(exit.cause)) {
      return onExit(process.exitCode === 0 ? 0 : exitCodeInterrupted)
    }
    return onExit(codeOf(exit.cause, Cause.squash(exit.cause)))
  }

/** Of the real process. */
export const teardown = teardownOf(process)
