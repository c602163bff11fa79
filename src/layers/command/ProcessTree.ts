/**
 * Starts a command and tracks all its descendants, so that `sealog lock` can stop them together. A separate
 * process group would be simpler to stop, but the command could then not use the terminal.
 *
 * If `sealog` dies, the lock will expire, so a second process, the guard, stops the command. The guard starts
 * first, so the token identifies the command even if `sealog` dies before it has sent the process id.
 * Proof: `test/layers/command/ProcessTree.test.ts`, `test/e2e/LockedCommand.test.ts`.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Descendants from "./Descendants.ts"

/** The environment variable for the tokens. If locks are nested, the variable holds a token for each lock. */
const tokensVariable = "_SEALOG_LOCKS"
const pollMillis = 100

export interface ProcessTree {
  /** Starts the command, which shares the stdin, stdout and stderr of `sealog`. Call this function once. */
  readonly start: (
    name: string,
    commandArguments: ReadonlyArray<string>,
    env: NodeJS.ProcessEnv
  ) => ChildProcess
  /**
   * Sends the signal to all processes of the tree, and waits until they have exited. SIGKILL is repeated,
   * because a process can start a child just before the signal arrives. SIGTERM is not repeated, because a
   * process that handles it may start children to clean up.
   */
  readonly stop: (signal: "SIGTERM" | "SIGKILL") => Effect.Effect<void>
  /** Waits until the command itself has exited. */
  readonly exited: Effect.Effect<void>
}

/**
 * Starts a guard, which runs until the scope closes. If `sealog` dies, the tracked processes receive SIGTERM,
 * and then SIGKILL after `graceSeconds`.
 */
export const guarded = Effect.fnUntraced(function* (
  graceSeconds: number
): Effect.fn.Return<ProcessTree, never, Scope.Scope> {
  const { search, signal: signalAll, startOf } = Descendants.make()
  const guard = yield* Effect.acquireRelease(
    Effect.sync(() => startGuard(graceSeconds)),
    (guard) => Effect.sync(() => guard?.kill("SIGKILL"))
  )
  let family: Descendants.Family = { token: randomUUID(), since: startOf(process.pid), starts: {} }
  let lastLine = ""
  const remember = (next: Descendants.Family): void => {
    family = next
    const line = `${JSON.stringify(family)}\n`
    if (line !== lastLine) guard?.stdin?.write(line)
    lastLine = line
  }
  remember(family)
  let command: ChildProcess | undefined
  const exited = Effect.callback<void>((resume) => {
    const onExit = () => resume(Effect.void)
    if (command?.pid === undefined || (command.exitCode ?? command.signalCode) !== null)
      return onExit()
    command.once("exit", onExit)
    return Effect.sync(() => command?.off("exit", onExit))
  })
  return {
    start: (name, commandArguments, env) => {
      const tokens = `${env[tokensVariable] ?? ""} ${family.token}`.trim()
      command = spawn(name, commandArguments, {
        stdio: "inherit",
        env: { ...env, [tokensVariable]: tokens }
      })
      const { pid } = command
      if (pid !== undefined) remember({ ...family, starts: { [pid]: startOf(pid) } })
      return command
    },
    stop: Effect.fnUntraced(function* (signal) {
      remember(search(family))
      signalAll(family, signal)
      // The command must stop even if the system hides it from the search.
      if (command?.pid !== undefined && !(command.pid in family.starts)) command.kill(signal)
      while (Object.keys(family.starts).length > 0) {
        yield* Effect.sleep(pollMillis)
        remember(search(family))
        if (signal === "SIGKILL") signalAll(family, signal)
      }
      yield* exited
    }),
    exited
  }
})

/**
 * The guard's program, which runs as text and can therefore use only its arguments. Each line on stdin is
 * the latest `Family`. The end of stdin means that `sealog` has died.
 */
async function runGuard(
  { search, signal }: Descendants.Descendants,
  times: { readonly graceMillis: number; readonly pollMillis: number }
): Promise<void> {
  let lines = [""]
  for await (const piece of process.stdin)
    lines = `${lines.join("\n")}${piece}`.split("\n").slice(-2)
  let family = search(JSON.parse(lines[0]!))
  signal(family, "SIGTERM")
  const killAtMillis = performance.now() + times.graceMillis
  for (let kills = 0; kills < 5 && Object.keys(family.starts).length > 0; ) {
    await new Promise((resolve) => setTimeout(resolve, times.pollMillis))
    family = search(family)
    if (performance.now() < killAtMillis) continue
    signal(family, "SIGKILL")
    kills++
  }
}

/**
 * Where there is a shell, it waits in place of the guard: it needs less memory, and survives `killall node`.
 * The script uses only built-in commands.
 */
const waitingShell = 'while read -r line; do last=$line; done; echo "$last" | "$NODE" -e "$GUARD"'

function startGuard(graceSeconds: number): ChildProcess | undefined {
  // The kernel ends every process of a container together with its process 1.
  if (process.pid === 1) return undefined
  const times = JSON.stringify({ graceMillis: graceSeconds * 1_000, pollMillis })
  const program = `(${runGuard})((${Descendants.make})(), ${times})`
  const { LD_LIBRARY_PATH, PATH } = process.env
  const start = (name: string, ...commandArguments: ReadonlyArray<string>) => {
    // Detach the guard, so that it survives a signal to the process group of `sealog`, such as Ctrl-C.
    const guard = spawn(name, commandArguments, {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
      env: { LD_LIBRARY_PATH, PATH, NODE: process.execPath, GUARD: program }
    })
    guard.on("error", () => {}).stdin?.on("error", () => {})
    return guard.pid === undefined ? undefined : guard
  }
  return start("/bin/sh", "-c", waitingShell) ?? start(process.execPath, "-e", program)
}
