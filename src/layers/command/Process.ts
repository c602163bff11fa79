/**
 * The process that a command runs in: its arguments, environment and streams.
 *
 * The default is the real process. A test can provide another value to run commands inside the test process,
 * several at once and in isolation. Signals and `process.exit` are not covered: only
 * `sealog serve` and `sealog lock` use them. Proof: `test/e2e/InProcess.test.ts`.
 */
import * as Context from "effect/Context"

export interface Output extends NodeJS.WritableStream {
  readonly isTTY?: boolean
  /** 0 or absent if the terminal does not report its width. */
  readonly columns?: number
}

/** The subset of Node's `process` object that commands use. */
export interface CommandProcess {
  /** Begins with the paths of Node and of the program. */
  readonly argv: ReadonlyArray<string>
  /** Mutable: `--config` adds variables, and a KEK is deleted once it is read. */
  readonly env: NodeJS.ProcessEnv
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly stdout: Output
  readonly stderr: Output
  exitCode?: number | string | null | undefined
}

/** Access a stream only when you need it, because Node's getters can change an inherited pipe's mode. */
export const CommandProcess: Context.Reference<CommandProcess> = Context.Reference(
  "sealog/CommandProcess",
  { defaultValue: (): CommandProcess => process }
)
