/**
 * `npm start`: runs a three-node cluster on this machine for you to experiment with.
 *
 * It starts three `sealog serve` processes on loopback, with their data under ./data. Ctrl-C or SIGTERM stops
 * them cleanly and waits for them. A killed node is restarted. A node that refuses to start, or halts, is
 * reported and not restarted. `-- --reset` starts from scratch. Proof: `test/start/Start.test.ts`.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as LocalCluster from "./start/LocalCluster.ts"
import * as Options from "./start/Options.ts"

const options = Options.parse(process.argv.slice(2))

const program =
  options instanceof Options.OptionsRefused ? Effect.fail(options) : LocalCluster.run(options)

program.pipe(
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
