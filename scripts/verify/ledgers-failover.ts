/**
 * `npm run -s verify -- ledgers-failover`: runs the ledgers example while its own PostgreSQL fails over.
 *
 * The exit code is 0 only if no booked entry is lost. Proof: `test/examples/Ledgers.test.ts`.
 */
import * as Console from "effect/Console"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as LedgersFailover from "../../test/examples/LedgersFailover.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const command = Command.make(
  "ledgers-failover",
  {
    count: Flag.Int("count").pipe(
      Flag.withDefault(1_000),
      Flag.withDescription("Number of ledgers")
    ),
    outageSeconds: Flag.Int("outage-seconds").pipe(
      Flag.withDefault(20),
      Flag.withDescription("Time between the kill of the primary and the promotion of the standby")
    )
  },
  (options) => Effect.flatMap(LedgersFailover.run(options, ScriptCommand.say), Console.log)
)

ScriptCommand.runMain(command)
