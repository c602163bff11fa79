/**
 * The steps of the cutover program (SPEC §12) at which a real process can be held.
 *
 * The nemesis and the nodes communicate through a directory. The nemesis arms a step by creating its file.
 * The first leader to reach the step adds its own name to the file name and stops itself with SIGSTOP. It
 * stays at that step until the nemesis kills or resumes it (`NodeFailpoints`, `Failpoints`).
 */
import { join } from "node:path"

/**
 * - `gate`, `registration`: just before the capability gate or the writer's registration is checked.
 * - `draining`: the barrier is closed.
 * - `appending`: the marker is about to be proposed to the engine.
 * - `appended`: the marker is durable in the leader's log.
 * - `committed`: the leader is about to apply the marker.
 * - `applied`: the leader has applied the marker.
 * - `flag`: the wrap flag is set, and the barrier is still closed.
 * - `opened`: the barrier is open.
 */
export const steps = [
  ...["gate", "registration", "draining", "appending", "appended"],
  ...["committed", "applied", "flag", "opened"]
] as const satisfies ReadonlyArray<string> as ReadonlyArray<Step>

export type Step =
  | "gate"
  | "registration"
  | "draining"
  | "appending"
  | "appended"
  | "committed"
  | "applied"
  | "flag"
  | "opened"

/** The environment variables that pass the directory and the node's name to a process. */
export const directoryVariable = "SEALOG_TEST_NEMESIS_FAILPOINTS"
export const nameVariable = "SEALOG_TEST_NEMESIS_NAME"

export const armedFile = (directory: string, step: Step): string => join(directory, step)

const reachedInfix = ".reached-by."

export const reachedFile = (directory: string, step: Step, nodeName: string): string =>
  join(directory, `${step}${reachedInfix}${nodeName}`)

/** Returns the name of the node that reached `step`, if `fileName` records that. */
export const nodeOf = (fileName: string, step: Step): string | undefined =>
  fileName.startsWith(step + reachedInfix)
    ? fileName.slice((step + reachedInfix).length)
    : undefined
