/**
 * `npm run -s verify -- machines`: founds three nodes on separate hosts, 20 ms apart, by following
 * docs/operate/deploy.md. The cluster goes through the demo, a partitioned host, hosts that change address,
 * and a removed member that keeps running. Then clients write from their own hosts, and one client loses its
 * access. Every packet between the hosts is recorded and searched for plaintext.
 *
 * The script needs root, `ip` and `socat`, and prints that it is skipped without them. The last line has the
 * counts. The exit code is 0 only if no check fails. `--record FILE` keeps the packets.
 * Proof: `test/machines/Machines.test.ts`.
 */

import { copyFile } from "node:fs/promises"
import { performance } from "node:perf_hooks"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Hosts from "../../test/machines/Hosts.ts"
import * as Machines from "../../test/machines/Machines.ts"
import * as Report from "../demo/Report.ts"
import { NotAsItMustBe } from "../demo/Scenes.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("machines", {
  record: Flag.String("record").pipe(Flag.withDefault(undefined))
})

const startedAt = performance.now()
const say = (text: string) =>
  Effect.sync(() => {
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(2).padStart(6)
    console.log(`${seconds} s  ${text}`)
  })

const program = Effect.gen(function* () {
  const missing = Hosts.missing()
  if (missing !== undefined) return yield* say(`skipped: ${missing}`)
  const { errors, inClear, packets, report } = yield* Machines.run(say)
  const { record } = values
  if (record !== undefined) yield* Effect.promise(() => copyFile(packets.path, record))
  yield* Effect.sync(() => console.log(Report.text(report)))
  for (const [error, count] of errors) yield* say(`clients got ${error} ${count} times`)
  const mebibytes = (packets.bytes / 2 ** 20).toFixed(0)
  const counts = `${report.acknowledged} writes, ${mebibytes} MiB between the hosts`
  console.log(
    `machines: ${counts}, ${report.lost} lost, ${report.clientErrors} errors, ${inClear.length} in plaintext`
  )
  const problems = [
    ...Report.shortcomings(report),
    ...inClear.map((what) => `${what} was sent in plaintext`)
  ]
  if (problems.length > 0) return yield* new NotAsItMustBe({ message: problems.join("; ") })
}).pipe(
  Effect.scoped,
  Effect.tapError(({ message }) => Effect.sync(() => console.error(`machines: ${message}`)))
)

NodeRuntime.runMain(program, { disableErrorReporting: true })
