/** SPEC §23: no process that `sealog lock` has started keeps running without the lock. */
import { spawnSync } from "node:child_process"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../processes/Asking.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as SharedNode from "../support/SharedNode.ts"

const sharedNode = SharedNode.make(Effect.flatMap(Process.fresh, Process.serve))

/** Returns whether the process is running. A zombie does not count. */
const isRunning = (pid: number) => {
  const { stdout } = spawnSync("ps", ["-o", "stat=", "-p", `${pid}`], { encoding: "utf8" })
  return /^[^Z]/.test(stdout.trim())
}

/**
 * Starts `sealog lock` with a shell command that runs `body` in a child shell. `DIR` in `body` stands for a
 * temporary directory.
 */
const locked = Effect.fnUntraced(function* (body: string) {
  const { address, prefix } = yield* sharedNode
  const directory = yield* Process.temporaryDirectory
  const at = (name: string) => join(directory, name)
  const line = `sh -c 'echo $$ > ${at("pid")}; ${body.replaceAll("DIR", directory)}'; echo over`
  const lock = yield* NodeProcess.start([
    ...["lock", `${prefix}job`, "--ttl", "2", "--endpoint", address],
    ...["--", "sh", "-c", line]
  ])
  const pid = yield* answered(
    Effect.sync(
      () => (existsSync(at("pid")) && Number(readFileSync(at("pid"), "utf8"))) || undefined
    )
  )
  return { at, lock, pid }
})

describe("what a locked command has started", () => {
  it.live.each(["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"] as const)(
    "has the time that it needs after %s, and is gone when the lock is free",
    (signal) =>
      Effect.gen(function* () {
        const slow = `trap "sleep 3; touch DIR/saved; exit" TERM; while :; do sleep 0.1; done`
        const { at, lock, pid } = yield* locked(slow)
        lock.kill(signal)
        yield* lock.end
        assert.isFalse(isRunning(pid))
        assert.isTrue(existsSync(at("saved")), "it was killed in the middle of its work")
      }).pipe(Effect.scoped)
  )

  it.live("ends also when nobody is there to stop it", () =>
    Effect.gen(function* () {
      const { lock, pid } = yield* locked("while :; do sleep 0.1; done")
      lock.kill("SIGKILL")
      yield* lock.end
      yield* answered(Effect.sync(() => (isRunning(pid) ? undefined : true)))
    }).pipe(Effect.scoped)
  )
})
