/**
 * Reports a failed command: one sentence on stderr and an exit code, never a stack trace or a help page. With
 * `--json`, stdout also gets one line, `{"error":NAME,"message":SENTENCE}`.
 *
 * The sentence ends with the error's name in brackets. Operators look the name up in
 * docs/reference/errors.md, and scripts use it to distinguish "nothing happened" from "the outcome is
 * unknown".
 *
 * The exit codes are:
 * - 0: success.
 * - 1: the request was refused or failed, or the item was not found.
 * - 70: the node halted at an entry that it could not apply, or hit a bug (SPEC §11).
 * - 75: name resolution failed, or a node's address, key service or database is away. Try again.
 * - 126, 127: `sealog run` could not start its command.
 * - 130: the command was interrupted.
 *
 * Proof: `test/layers/command/Failure.test.ts`, `test/e2e/`.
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
import * as ErrorCode from "../../domain/ErrorCode.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import * as MemoryShortage from "../../domain/MemoryShortage.ts"
import * as Halt from "../../domain/replication/engine/Halt.ts"
import { StateNotRebuilt } from "../../domain/replication/integrity/Rebuild.ts"
import { ListenFailure } from "../../domain/server/api/Errors.ts"
import * as ListenWait from "../base/socket/ListenWait.ts"
import { NodeHalted } from "../node/NodeHalted.ts"
import * as SystemReason from "../procedures/SystemReason.ts"
import * as Arguments from "./Arguments.ts"
import * as Output from "./Output.ts"
import type { CommandProcess } from "./Process.ts"
import { FailureWithAbsence } from "./QuorumDiagnosis.ts"
import * as Usage from "./Usage.ts"

export const exitCodeInterrupted = 130
const exitCodeRefused = 1
/** The exit code for a temporary failure (`EX_TEMPFAIL` in `sysexits.h`). The command can be run again. */
const exitCodeTemporary = 75

/** More than one KEK flag was passed. A KEK must come from exactly one source. */
export class TwoKekSources extends Data.TaggedError("TwoKekSources")<{
  /** Names each flag or variable, and where it is set. It never holds a value. */
  readonly settings: ReadonlyArray<string>
}> {
  override get message() {
    return `more than one source of the KEK was given: ${this.settings.join(", and ")}; keep only one of them`
  }
}

/** A TLS certificate file was passed without a private key file, or the other way round. */
export class TlsFileMissing extends Data.TaggedError("TlsFileMissing") {
  override get message() {
    return "TLS needs a certificate and its key: pass both --tls-cert-file and --tls-key-file"
  }
}

/**
 * Makes the command exit with 1 and print no error. The command has already printed its negative result, such
 * as "not found".
 */
export class AnswerIsNo extends Data.TaggedError("AnswerIsNo") {
  override readonly [Runtime.errorReported] = false
}

/** Makes `sealog` exit with the same code as its child process. No error message is printed. */
export class ChildEnded extends Data.TaggedError("ChildEnded")<{ readonly code: number }> {
  override readonly [Runtime.errorReported] = false
  override get [Runtime.errorExitCode]() {
    return this.code
  }
}

/**
 * Wraps an error that the command has already printed on stdout, as part of the result. The function `report`
 * then prints the error only on stderr, so that `--json` output stays a single line.
 */
export class AnswerTellsFailure extends Data.TaggedError("AnswerTellsFailure")<{
  readonly cause: Error
}> {}

/** Returns the base class of the error for a file that a command cannot create. */
export const ofNewFile = <Tag extends string>(tag: Tag, kind: string): NewFileError<Tag> =>
  class extends Data.TaggedError(tag)<NewFile> {
    override get message() {
      return `cannot create the ${kind} file ${this.path}: ${SystemReason.of(this.cause)}`
    }
  }

type NewFile = { readonly path: string; readonly cause: Error }
type NewFileError<Tag> = new (fields: NewFile) => Cause.YieldableError & { readonly _tag: Tag }

/** A node did not start, because its key service stayed away. */
class KeyServiceAway extends Data.TaggedError("KeyServiceAway")<{
  readonly cause: KekUnavailable
}> {
  override readonly [Runtime.errorExitCode] = exitCodeTemporary
  override get message() {
    return this.cause.message
  }
}

/** A command cannot use its database, or a flag for it, until the operator changes something. */
export class DatabaseRefused extends Data.TaggedError("DatabaseRefused")<{
  readonly message: string
}> {}

/** A command did not start, because its database stayed away. */
export class DatabaseAway extends Data.TaggedError("DatabaseAway")<{ readonly message: string }> {
  override readonly [Runtime.errorExitCode] = exitCodeTemporary
}

/** A damaged node has found no peer to rebuild its state from. The peers may be back at the next start. */
export class DonorAway extends Data.TaggedError("DonorAway")<{ readonly cause: StateNotRebuilt }> {
  override readonly [Runtime.errorExitCode] = exitCodeTemporary
  override get message() {
    return this.cause.message
  }
}

/** Gives a temporary failure of a node's start the exit code that makes systemd restart the node. */
export function ofStart(error: Error): Error {
  const { cause } = error
  if (cause instanceof StateNotRebuilt)
    return cause.obstacle === "noDonor" ? new DonorAway({ cause }) : cause
  return error instanceof KekUnavailable && error.isTemporary === true
    ? new KeyServiceAway({ cause: error })
    : error
}

/** Returns the JSON form of a failure. */
export const jsonOf = (error: unknown): { readonly error: string; readonly message: string } => ({
  error: nameOf(failureOf(error)),
  message: error instanceof Error ? error.message : String(error)
})

/** Makes the parser report an invalid command line in one sentence, instead of printing the help page. */
export const presenter = (usage: Usage.Usage): Layer.Layer<never> =>
  CliOutput.layerPresenter({
    present: (event) => {
      if (!isInvalid(event)) return CliOutput.defaultPresenter.present(event)
      const message = Usage.problemOf(usage, event._tag === "Help" ? [] : event.errors)
      return printFailure(
        { error: "CommandLineInvalid", message },
        `${message} (usage: ${event.commandPath.join(" ")} --help)`
      )
    }
  })

type Invalid =
  | CliOutput.Presenter.InvalidInvocation
  | (CliOutput.Presenter.Help & { readonly reason: "Implicit" })

/**
 * Whether the command line is invalid. A missing subcommand also counts as invalid, although the parser
 * reports that case as a `Help` event with the reason `Implicit`.
 */
const isInvalid = (event: CliOutput.Presenter.Event): event is Invalid =>
  event._tag === "InvalidInvocation" || (event._tag === "Help" && event.reason === "Implicit")

/** Prints why the command failed, unless the failure has already been reported. */
export const report = <A, E, R>(command: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.tapCause(command, (cause) => {
    if (Cause.hasInterruptsOnly(cause)) return Effect.void
    const error = Cause.squash(cause)
    const isReported = error instanceof AnswerIsNo || error instanceof ChildEnded
    if (isReported || isUsageError(error)) return Effect.void
    if (error instanceof AnswerTellsFailure) {
      return Output.complain(withName(error.cause))
    }
    const json = jsonOf(error)
    if (!isBug(cause)) return printFailure(json, withName(error))
    const message = MemoryShortage.isCauseOf(error)
      ? `out of memory (${json.message}); ${MemoryShortage.remedy}`
      : loadFailureOf(error)
    return message === undefined
      ? printFailure(json, `this is a bug: ${json.message}`)
      : printFailure({ ...json, message }, message)
  })

/** Explains why the binary of LMDB or of `koffi` does not load. A command imports no other native module. */
function loadFailureOf(error: unknown): string | undefined {
  const { message } = jsonOf(error)
  if (/koffi/i.test(message))
    return `the package koffi has no binary that loads on this system; install Sealog again on this system (${message.split("\n")[0]})`
  const isMissing = message.startsWith("No native build was found")
  if (!isMissing && ErrorCode.of(error) !== "ERR_DLOPEN_FAILED") return undefined
  const cause = /GLIBC|CXXABI/.test(message)
    ? "this system's C library is too old for LMDB's prebuilt binary, which needs glibc 2.34"
    : "LMDB has no binary that loads on this system"
  return `${cause}; use another system, or compile LMDB as docs/operate/deploy.md#install describes (${message.split("\n")[0]})`
}

/** Prints the sentence on stderr and, with `--json`, the JSON on stdout. */
const printFailure = (json: ReturnType<typeof jsonOf>, sentence: string): Effect.Effect<void> => {
  // Ignore an error from this write. The command may have failed precisely because stdout is unwritable.
  const line = Effect.ignore(Output.line(JSON.stringify(json)))
  const complaint = Output.complain(sentence)
  return Effect.flatMap(Arguments.typed, (args) =>
    Arguments.isJsonAsked(args) ? Effect.andThen(line, complaint) : complaint
  )
}

/** Unwraps an error that only adds context, so that the operator sees the name of the underlying error. */
const failureOf = (error: unknown) =>
  error instanceof NodeHalted ||
  error instanceof FailureWithAbsence ||
  error instanceof KeyServiceAway
    ? error.cause
    : error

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

/** Whether this is a usage error, which the presenter has already reported. */
const isUsageError = (error: unknown) => CliError.isCliError(error) && error._tag === "ShowHelp"

const isBug = <E>(cause: Cause.Cause<E>) => Cause.hasDies(cause) && !Cause.hasFails(cause)

const codeOf = <E>(cause: Cause.Cause<E>, error: unknown) => {
  if (isBug(cause)) return Halt.exitCode
  if (error instanceof ListenFailure && ListenWait.isForNow(error)) return exitCodeTemporary
  return isUsageError(error) ? exitCodeRefused : Runtime.getErrorExitCode(error)
}

/**
 * Picks the exit code. An interrupted command exits with 130, unless it has set `process.exitCode` to 0.
 * `sealog serve` sets that value, because a signal is the normal way to stop a node.
 */
export const teardownOf =
  (process: Pick<CommandProcess, "exitCode">): Runtime.Teardown =>
  (exit, onExit) => {
    if (Exit.isSuccess(exit)) return onExit(0)
    if (Cause.hasInterruptsOnly(exit.cause)) {
      return onExit(process.exitCode === 0 ? 0 : exitCodeInterrupted)
    }
    return onExit(codeOf(exit.cause, Cause.squash(exit.cause)))
  }

/** The teardown for the real process. */
export const teardown = teardownOf(process)
