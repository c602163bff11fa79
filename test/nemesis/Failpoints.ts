/**
 * The nemesis side of the failpoints: arms a step, and waits until a leader is held there.
 *
 * `reached` waits until the process has actually stopped, because a SIGCONT that arrives before the SIGSTOP
 * would leave it stopped forever. It reads `/proc`, so it works only on Linux. It has no time-out: the
 * caller must set one.
 */
import { mkdir, readdir, readFile, writeFile } from "node:fs/promises"
import * as Effect from "effect/Effect"
import * as Failpoint from "./Failpoint.ts"
import type { Nodes } from "./Nodes.ts"

const pollMillis = 2

export const prepare = (directory: string) =>
  Effect.promise(() => mkdir(directory, { recursive: true }))

export const arm = (directory: string, step: Failpoint.Step) =>
  Effect.promise(() => writeFile(Failpoint.armedFile(directory, step), ""))

/** Returns the node that is held at the step. */
export const reached = Effect.fnUntraced(function* (
  directory: string,
  step: Failpoint.Step,
  nodes: Nodes
) {
  for (;;) {
    const files = yield* Effect.promise(() => readdir(directory))
    const [name] = files.flatMap((file) => Failpoint.nodeOf(file, step) ?? [])
    if (name !== undefined && (yield* isStopped(nodes.pidOf(name)))) return name
    yield* Effect.sleep(pollMillis)
  }
})

/** In `stat`, the process state follows the program name, which is in parentheses. */
const isStopped = (pid: number) =>
  Effect.promise(() => readFile(`/proc/${pid}/stat`, "utf8").catch(() => "")).pipe(
    Effect.map((stat) => /\) T /.test(stat))
  )
