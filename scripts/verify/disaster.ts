/**
 * `npm run -s verify -- disaster [--mebibytes 1024]`: a cluster loses all its disks, its majority, one
 * machine, and its KEK. The script recovers from each loss by following docs/operate/restore.md.
 *
 * The last line has the measurements. The exit code is 0 only if every value was read back.
 * Proof: `test/disaster/Disaster.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Disaster from "../../test/disaster/Disaster.ts"
import * as KeyDisaster from "../../test/disaster/KeyDisaster.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const command = Command.make(
  "disaster",
  {
    mebibytes: Flag.Int("mebibytes").pipe(
      Flag.withDefault(64),
      Flag.withDescription("How much is written before the first disaster")
    )
  },
  ({ mebibytes }) =>
    Effect.andThen(
      KeyDisaster.run(ScriptCommand.say),
      Effect.flatMap(Disaster.run(mebibytes, ScriptCommand.say), (report) =>
        Effect.sync(() => console.log(Disaster.text(report)))
      )
    )
)

ScriptCommand.runMain(command)
