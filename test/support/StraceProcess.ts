/**
 * Runs a node under strace. If strace is missing or tracing is forbidden, the test is skipped with the
 * reason.
 *
 * The node remains the test's child (`-D`), so signals reach it and the exit code is the node's. strace
 * exits with the node, and the trace is complete once the process's pipes are closed.
 */
import { spawnSync } from "node:child_process"
import { it } from "@effect/vitest"
import type * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { Launch } from "../../scripts/processes/NodeProcess.ts"

/** The reason why this machine cannot trace, or `undefined` if it can. */
const missing: string | undefined = (() => {
  const options = ["-f", "--seccomp-bpf", "-qq", "-e", "trace=none", "-o", "/dev/null", "true"]
  const { error, status, stderr } = spawnSync("strace", options, { encoding: "utf8" })
  if (error !== undefined) return `strace is missing: ${error.message}`
  return status === 0 ? undefined : `strace cannot trace here: ${stderr.trim()}`
})()

/** Defines a test that is skipped, with the reason, where processes cannot be traced. */
export const itTraced = <E>(title: string, body: () => Effect.Effect<void, E, Scope.Scope>) =>
  missing === undefined
    ? it.live(title, body)
    : it(title, (context) => context.skip(`not traced: ${missing}`))

export interface Tracing {
  /** The file that strace writes. */
  readonly output: string
  readonly calls: ReadonlyArray<string>
  /** Only calls that touch this file. */
  readonly path?: string
  /** A fault such as `fdatasync:error=EIO:when=3`. strace counts calls per thread. */
  readonly inject?: string
}

/** Large enough for whole pages, so that tests can search their content. */
const stringBytesMax = 8192

/** Uses one worker thread, so that "the third sync" is the same call in every run. */
export const launch = ({ calls, inject, output, path }: Tracing): Launch => ({
  environment: { UV_THREADPOOL_SIZE: "1" },
  wrapper: [
    ...["strace", "-D", "-f", "--seccomp-bpf", "-qq", "-yy", "-s", `${stringBytesMax}`],
    ...["-e", "signal=none", "-e", `trace=${calls.join(",")}`, "-o", output],
    ...(path === undefined ? [] : ["-P", path]),
    ...(inject === undefined ? [] : ["-e", `inject=${inject}`])
  ]
})
