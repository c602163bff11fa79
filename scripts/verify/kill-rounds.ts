/**
 * `npm run -s verify -- kill-rounds --rounds 50 --seed 1`: repeatedly kills a node under write load, in every
 * encryption phase and between phases, and reads everything back (`test/kill-rounds/KillRounds.ts`).
 *
 * Progress goes to stderr and the report to stdout. The last line is `rounds …, acknowledged …, lost …,
 * wrong …`. The exit code is 0 only if nothing is lost or wrong and every round acknowledged enough writes.
 * The script leaves no process or directory behind.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as KillRounds from "../../test/kill-rounds/KillRounds.ts"
import * as Report from "../../test/kill-rounds/Report.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const command = Command.make(
  "kill-rounds",
  {
    rounds: Flag.Int("rounds").pipe(Flag.withDefault(50), Flag.withDescription("How many kills")),
    seed: Flag.String("seed").pipe(
      Flag.withDefault("1"),
      Flag.withDescription("Decides what is written and when the node is killed")
    )
  },
  ({ rounds, seed }) =>
    Effect.gen(function* () {
      if (rounds < 1) {
        return yield* new KillRounds.RoundsEnded({ message: "--rounds must be at least 1" })
      }
      const report = yield* KillRounds.run({ rounds, seed, say: ScriptCommand.say })
      const problems = Report.shortcomings(report)
      for (const shortcoming of problems) yield* ScriptCommand.say(`kill-rounds: ${shortcoming}`)
      yield* Effect.sync(() => console.log(Report.text(report)))
      if (problems.length > 0) {
        return yield* new KillRounds.RoundsEnded({
          message: `the run failed; to repeat it: npm run -s verify -- kill-rounds --rounds ${rounds} --seed ${seed}`
        })
      }
    })
)

ScriptCommand.runMain(command)
