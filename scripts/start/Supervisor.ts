/**
 * Runs one node as a child process. The supervisor restarts the node after a crash, and stops it cleanly when
 * the supervisor is interrupted.
 *
 * No child outlives its supervisor, provided that the supervisor's exit handlers run. The child has its own
 * process group, so Ctrl-C reaches only the supervisor, which signals the child once.
 * Proof: `test/start/Start.test.ts`.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { join, resolve } from "node:path"
import { createInterface } from "node:readline"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as BuiltCommand from "../build/BuiltCommand.ts"
import * as Plan from "./Plan.ts"
import * as Restart from "./Restart.ts"

const root = join(import.meta.dirname, "../..")

/** How long a node may take to stop. It spends up to 10 s of that on requests in flight. */
const stopMillisMax = 20_000

export interface Told {
  /** Called with each line of the node's log. */
  readonly log: (line: string) => void
  /** Called when the node serves. */
  readonly ready: () => void
  /** Called with a description of each decision of the supervisor. */
  readonly note: (text: string) => void
}

/** Returns the reason once the node has ended for good. Interrupting this effect stops the node. */
export const supervise = Effect.fnUntraced(function* (
  plan: Plan.Plan,
  node: Plan.PlannedNode,
  callbacks: Told
) {
  for (let quickEnds = 1; ; quickEnds += 1) {
    const startedAt = yield* Clock.currentTimeMillis
    const end = yield* runOnce(Plan.serveArguments(plan, node), callbacks)
    if ((yield* Clock.currentTimeMillis) - startedAt >= Restart.steadyMillis) quickEnds = 1
    const decision = Restart.decide(end, quickEnds)
    if (decision._tag === "Leave") {
      callbacks.note(
        `${node.name} ${decision.because} and is not started again: fix the error that it reported, then restart the cluster`
      )
      return decision.because
    }
    callbacks.note(
      `${node.name} ${decision.because}; starting it again in ${decision.afterMillis} ms`
    )
    yield* Effect.sleep(decision.afterMillis)
  }
})

/** Runs one `sealog` process with these arguments until it exits. */
export const runOnce = (serveArguments: ReadonlyArray<string>, callbacks: Told, directory = ".") =>
  Effect.acquireUseRelease(
    Effect.sync(() => launch(serveArguments, callbacks, directory)),
    ({ ended }) => ended,
    stop
  )

interface Running {
  readonly child: ChildProcess
  readonly ended: Effect.Effect<Restart.NodeEnd>
}

function launch(
  serveArguments: ReadonlyArray<string>,
  callbacks: Told,
  directory: string
): Running {
  const program = BuiltCommand.path
  const child = spawn(process.execPath, [program, ...serveArguments], {
    cwd: resolve(root, directory),
    detached: true,
    stdio: ["ignore", "pipe", "pipe"]
  })
  const killWithUs = () => child.kill("SIGKILL")
  process.on("exit", killWithUs)
  let end: Restart.NodeEnd | undefined
  const settle = (status: Restart.NodeEnd) => {
    end ??= status
    process.off("exit", killWithUs)
  }
  child.once("error", ({ message }) => {
    callbacks.log(message)
    settle({ code: 1, signal: null })
    child.emit("close", 1, null)
  })
  child.once("close", (code, signal) => settle({ code, signal }))
  createInterface({ input: child.stdout }).on("line", (line) =>
    line.startsWith('{"ready":true') ? callbacks.ready() : callbacks.log(line)
  )
  createInterface({ input: child.stderr }).on("line", callbacks.log)
  return {
    child,
    ended: Effect.callback<Restart.NodeEnd>((resume) => {
      const onClose = () => resume(Effect.succeed(end ?? { code: 1, signal: null }))
      if (end !== undefined) return onClose()
      child.once("close", onClose)
      return Effect.sync(() => child.off("close", onClose))
    })
  }
}

/** Stops the process with SIGTERM, and with SIGKILL if that takes too long. */
const stop = ({ child, ended }: Running) =>
  Effect.suspend(() => {
    child.kill("SIGTERM")
    return Effect.timeoutOrElse(ended, {
      duration: stopMillisMax,
      orElse: () => {
        child.kill("SIGKILL")
        return ended
      }
    })
  })
