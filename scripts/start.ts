/**
 * `npm start`: runs a three-node cluster on this machine for you to experiment with.
 *
 * It starts three `sealog serve` processes on loopback, with their data under ./data. Ctrl-C or SIGTERM stops
 * them cleanly and waits for them. A killed node is restarted. A node that refuses to start, or halts, is
 * reported and not restarted. `-- --reset` starts from scratch. Proof: `test/start/Start.test.ts`.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Cause from "effect/Cause"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as ScriptCommand from "./ScriptCommand.ts"
import * as LocalCluster from "./start/LocalCluster.ts"
import * as Plan from "./start/Plan.ts"

const switchOf = (name: string, description: string) =>
  Flag.Boolean(name).pipe(Flag.withDescription(description), Flag.withDefault(false))

const flags = {
  beginsInPlaintext: switchOf(
    "begin-in-plaintext",
    "Do not encrypt a new cluster, so that you can try `sealog encryption enable`"
  ),
  verbose: switchOf("verbose", "Print the nodes' whole logs, and not only warnings and errors"),
  reset: switchOf("reset", "Delete the data of the three nodes, and start a new cluster"),
  port: Flag.Int("port").pipe(
    Flag.filter(
      (port) => port >= 1 && port <= Plan.portMax,
      () => `a port from 1 to ${Plan.portMax}`
    ),
    Flag.withDescription(
      `First of the ports, ${Plan.portDefault} if not given: clients PORT to PORT+2, peers PORT+5 to PORT+7, metrics PORT+20 to PORT+22`
    ),
    Flag.withDefault(Plan.portDefault)
  ),
  directory: Flag.String("data-dir").pipe(
    Flag.withDescription("The folder for the nodes' data, ./data if not given"),
    Flag.withDefault("data")
  )
}
const options = await ScriptCommand.parse("start", flags, { obeysUserSettings: true })

LocalCluster.run(options).pipe(
  Effect.tapCause((cause) =>
    Effect.sync(() => {
      if (Cause.hasInterruptsOnly(cause)) return
      const error = Cause.squash(cause)
      process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
    })
  ),
  NodeRuntime.runMain({
    disableErrorReporting: true,
    teardown: (exit, onExit) =>
      onExit(Exit.isSuccess(exit) || Cause.hasInterruptsOnly(exit.cause) ? 0 : 1)
  })
)
