/**
 * The process that a command runs in: its arguments, environment and streams.
 *
 * The default is the real process. A test can provide another value to run commands inside the test process,
 * several at once and in isolation. A test cannot replace signals or `process.exit` in this way.
 * Proof: `test/layers/command/Terminal.test.ts`, `test/e2e/InProcess.test.ts`.
 */
import * as Context from "effect/Context"

export interface Output extends NodeJS.WritableStream {
  readonly isTTY?: boolean
  /** The width of the terminal. It is 0 or absent if the terminal does not report a width. */
  readonly columns?: number
  /** The size of the output that waits for a slow reader. */
  readonly writableLength?: number
}

/** The subset of the Node.js `process` object that commands use. */
export interface CommandProcess {
  /** The command line. The first two items are the paths of the Node.js binary and of the script. */
  readonly argv: ReadonlyArray<string>
  /**
   * The environment variables. Commands modify this object: `--config` adds variables, and a variable that
   * holds a KEK is deleted once it has been read.
   */
  readonly env: NodeJS.ProcessEnv
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly stdout: Output
  readonly stderr: Output
  exitCode?: number | string | null | undefined
}

/**
 * The process of the current command. Do not touch `stdin`, `stdout` or `stderr` until you need the stream.
 * Node.js sets up each stream on first use, and that can change the mode of an inherited pipe.
 */
export const CommandProcess: Context.Reference<CommandProcess> = Context.Reference(
  "sealog/CommandProcess",
  { defaultValue: (): CommandProcess => process }
)
