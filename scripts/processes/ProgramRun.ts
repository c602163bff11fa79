/** Runs a program to its end asynchronously, so that other tests in the same file can run meanwhile. */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { hangMillis } from "./HangGuard.ts"

const root = join(import.meta.dirname, "../..")

export interface Ended {
  /** The exit code, or an error message if the program hung or has no exit code. */
  readonly code: number | string | undefined
  readonly stdout: string
  readonly stderr: string
}

export interface Options {
  readonly cwd?: string
  /** Added to the environment of this process. */
  readonly variables?: Readonly<Record<string, string>>
}

export const run = (
  command: string,
  args: ReadonlyArray<string>,
  { cwd = root, variables }: Options = {}
) =>
  new Promise<Ended>((resolve) => {
    const options = { cwd, env: { ...process.env, ...variables }, timeout: hangMillis }
    const child = execFile(command, args, options, (error, stdout, stderr) => {
      // A program can answer the signal with any exit code. Too much output also gets it killed.
      const hasHung = child.killed && error?.code !== "ERR_CHILD_PROCESS_STDIO_MAXBUFFER"
      const code = hasHung
        ? `${command} has not ended within ${hangMillis} ms`
        : (child.exitCode ?? error?.message)
      resolve({ code, stdout, stderr })
    })
  })

/**
 * Enables Node's compile cache for programs that are not bundled. With it, the next process starts in two
 * thirds of the time.
 */
export const keepsCompiled = {
  NODE_COMPILE_CACHE: join(root, "node_modules/.cache/sealog-compiled")
}

/** Runs a source file of the repository, as a user does in a checkout. */
export const runSource = (path: string, ...args: ReadonlyArray<string>) =>
  run(process.execPath, [join(root, path), ...args], { variables: keepsCompiled })
