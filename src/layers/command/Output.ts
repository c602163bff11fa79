/**
 * Prints the output of commands: short text for people, or one line of JSON with `--json`.
 *
 * Results go to stdout. Logs and errors go to stderr. A write of a result or an error waits until the
 * operating system has accepted the bytes, so that this output is not lost when the process exits. Log lines
 * are written without waiting.
 *
 * Proof: `test/e2e/CommandOutput.test.ts`, `test/e2e/SharedOutput.test.ts`.
 */

import * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as ErrorCode from "../../domain/ErrorCode.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import * as JsonBytes from "../../domain/store/kv/JsonBytes.ts"
import * as Flags from "./Flags.ts"
import { CommandProcess, type Output } from "./Process.ts"

/** The `--json` flag, which every command accepts. */
export const Json = GlobalFlag.Setting("json")({
  flag: Flags.toggle("json", "Print the result or the error as one line of JSON on stdout")
})

/** Writing to stdout failed, for example on a full disk. The command itself has already taken effect. */
export class OutputFailure extends Data.TaggedError("OutputFailure")<{ readonly cause: Error }> {
  override get message() {
    return `the answer could not be written to stdout (${this.cause.message}); if the command changes anything, it has already taken effect. If the disk is full, free some space`
  }
}

/**
 * Node.js crashes if a stream's `error` event has no listener. This listener does nothing, because the
 * callback of `write` receives the same error.
 */
const ignoreErrorEvent = () => {}

/** Keeps a failed write from crashing the process. */
export const listen = (stream: Output): void => {
  // Never remove the listener: the `error` event may fire after the callback of `write` has run.
  if (!stream.listeners("error").includes(ignoreErrorEvent)) stream.on("error", ignoreErrorEvent)
}

/** Whether the reader has closed the pipe, as `| head` does. A closed pipe does not count as a failure. */
const isClosed = (error: Error) => ErrorCode.of(error) === "EPIPE"

/** Writes to the stream. Returns false if the reader has closed the pipe. */
const write = (
  stream: Output,
  content: string | Uint8Array
): Effect.Effect<boolean, OutputFailure> =>
  Effect.catch(Effect.as(send(stream, content), true), (cause) =>
    isClosed(cause) ? Effect.succeed(false) : Effect.fail(new OutputFailure({ cause }))
  )

const send = (stream: Output, content: string | Uint8Array) =>
  Effect.callback<void, Error>((resume) => {
    listen(stream)
    stream.write(content, (error) => resume(error ? Effect.fail(error) : Effect.void))
  })

/** Writes text to stdout. Returns false if the reader has closed the pipe, so that a command can stop. */
export const text = (content: string): Effect.Effect<boolean, OutputFailure> =>
  Effect.flatMap(CommandProcess, ({ stdout }) => write(stdout, PrintableText.lines(content)))

/** Like `text`, for whole lines. */
export const lines = (texts: ReadonlyArray<string>): Effect.Effect<boolean, OutputFailure> =>
  texts.length === 0 ? Effect.succeed(true) : text(`${texts.join("\n")}\n`)

/** Writes one line to stdout. */
export const line = (text: string): Effect.Effect<void, OutputFailure> =>
  Effect.asVoid(lines([text]))

/**
 * Writes the bytes to stdout. A terminal gets them with control characters escaped. A file or a pipe gets
 * them unchanged.
 */
export const bytes = (content: Uint8Array): Effect.Effect<void, OutputFailure> =>
  Effect.flatMap(CommandProcess, ({ stdout }) =>
    write(
      stdout,
      stdout.isTTY === true ? PrintableText.lines(Buffer.from(content).toString()) : content
    )
  ).pipe(Effect.asVoid)

/** Writes one chunk of an export or snapshot to stdout. Unlike `bytes`, fails if the pipe was closed. */
export const part = (content: string | Uint8Array): Effect.Effect<void, Error> =>
  Effect.flatMap(CommandProcess, ({ stdout }) => send(stdout, content))

/** Writes one log line to stderr without waiting. Calls `onLoss` if the write fails. */
export type WriteLine = (text: string, onLoss?: () => void) => void

export const logger: Effect.Effect<WriteLine> = Effect.map(
  CommandProcess,
  (process) => (text, onLoss) => {
    const { stderr } = process
    listen(stderr)
    stderr.write(`${PrintableText.lines(text)}\n`, onLoss && ((error) => error && onLoss()))
  }
)

/** Writes one log line to stderr without waiting. */
export const log = (text: string): Effect.Effect<void> => Effect.map(logger, (write) => write(text))

/** Writes the text to stderr, collapsed into one line. Write errors are ignored. */
export const complain = (text: string): Effect.Effect<void> =>
  Effect.flatMap(CommandProcess, ({ stderr }) =>
    Effect.ignore(
      write(stderr, `sealog: ${PrintableText.inLine(text.replace(/\s+/g, " ").trim())}\n`)
    )
  )

/** A result in both forms: JSON for programs and text for people. */
export interface Forms {
  readonly json: unknown
  readonly text: string
}

/** Prints the result of a command as text, or as JSON with `--json`. */
export const answer = Effect.fnUntraced(function* (forms: Forms) {
  return yield* line((yield* Json) ? JSON.stringify(forms.json) : forms.text)
})

/** Formats `name: value` lines with the values aligned. */
export const table = (
  rows: ReadonlyArray<readonly [name: string, value: string | number | boolean]>
): string => {
  const width = Math.max(...rows.map(([name]) => name.length))
  return rows
    .map(([name, value]) => `${`${name}:`.padEnd(width + 2)}${PrintableText.inLine(`${value}`)}`)
    .join("\n")
}

/** Formats rows as aligned columns. The first row is the heading. */
export const columns = (rows: ReadonlyArray<ReadonlyArray<string | number>>): string => {
  const texts = rows.map((row) => row.map((cell) => PrintableText.inLine(`${cell}`)))
  const widths = (texts[0] ?? []).map((_, column) =>
    Math.max(...texts.map((row) => row[column]?.length ?? 0))
  )
  return texts
    .map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join("  ")
        .trimEnd()
    )
    .join("\n")
}

export const utf8 = JsonBytes.textOf

/** Returns JSON fields for bytes: always base64, and also text if the bytes are valid UTF-8. */
export const inBothForms = <Name extends string>(name: Name, bytes: Uint8Array) => {
  const text = utf8(bytes)
  return {
    ...(text === undefined ? {} : { [name]: text }),
    [`${name}Base64`]: Buffer.from(bytes).toString("base64")
  }
}

/** Returns the JSON fields of a stored value. */
export const found = (entry: {
  readonly value: Uint8Array
  readonly revision: number
  readonly createRevision: number
}) => ({
  ...inBothForms("value", entry.value),
  revision: entry.revision,
  createRevision: entry.createRevision
})

/**
 * Formats bytes for one table cell. Text with control characters is quoted, and bytes that are not UTF-8 are
 * shown in base64.
 */
export const printable = (bytes: Uint8Array): string => {
  const text = utf8(bytes)
  if (text === undefined) {
    return `(${bytes.length} bytes, not UTF-8, in base64) ${Buffer.from(bytes).toString("base64")}`
  }
  return PrintableText.quotedIfNeeded(text)
}
