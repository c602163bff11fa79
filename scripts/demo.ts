/**
 * `npm run demo`: three nodes switch their log from plaintext to ciphertext while clients write through all
 * of them. The demo kills the leader right after the marker, starts a node with the wrong key, and wipes
 * another node, which rejoins from a snapshot. It then reads back every acknowledged write on every node.
 * Finally, `sealog encryption enable` finishes the job and removes the old plaintext from the disks. The
 * report ends with a search of the raw files for the name of a key, before and after that step.
 *
 * The report is based only on outside observation: real processes, real sockets and the raw files on disk.
 * With `--json`, the report is one line on stdout and progress goes to stderr. The exit code is 0 only if
 * every check passes. The demo leaves no process or directory behind.
 * Proof: `test/demo/Demo.test.ts`, `test/demo/Report.test.ts`.
 */

import { performance } from "node:perf_hooks"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Demonstration from "./demo/Demonstration.ts"
import * as Report from "./demo/Report.ts"
import { NotAsItMustBe } from "./demo/Scenes.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

const values = await ScriptCommand.parse("demo", {
  json: Flag.Boolean("json").pipe(Flag.withDefault(false))
})
const progress = values.json ? process.stderr : process.stdout

const startedAt = performance.now()
const say = (text: string) =>
  Effect.sync(() => {
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(2).padStart(6)
    progress.write(`${seconds} s  ${text}\n`)
  })

const program = Effect.gen(function* () {
  const { errors, report } = yield* Demonstration.run(say)
  yield* Effect.sync(() => progress.write(Report.text(report)))
  for (const [error, count] of errors) yield* say(`clients got ${error} ${count} times`)
  if (values.json) process.stdout.write(`${Report.json(report)}\n`)
  const problems = Report.shortcomings(report)
  if (problems.length > 0) return yield* new NotAsItMustBe({ message: problems.join("; ") })
}).pipe(Effect.tapError(({ message }) => Effect.sync(() => console.error(`demo: ${message}`))))

NodeRuntime.runMain(program, { disableErrorReporting: true })
