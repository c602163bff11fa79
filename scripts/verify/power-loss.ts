/**
 * `npm run -s verify -- power-loss --images 500 --seed 1`: simulates many power losses, and checks that a
 * node can recover from each resulting disk image (`test/power-loss/Campaign.ts`).
 *
 * Findings go to stderr, each with the command that recreates its image. The report goes to stdout, and its
 * last line is `images …, acknowledged lost …, state mismatches …, aborted …`. The exit code is 0 only if
 * there are no findings and the images are not just clean copies. Needs strace and permission to trace.
 */
import { tmpdir } from "node:os"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Campaign from "../../test/power-loss/Campaign.ts"
import * as PlantedBug from "../../test/power-loss/PlantedBug.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

/** The campaign found a violation, or its images were too clean to prove anything. */
class NotAsItMustBe extends Data.TaggedError("NotAsItMustBe")<{ readonly message: string }> {}

const flags = {
  images: Flag.Int("images").pipe(
    Flag.withDefault(500),
    Flag.withDescription("Number of disk images to check")
  ),
  seed: Flag.Int("seed").pipe(
    Flag.withDefault(1),
    Flag.withDescription("Decides what is written, when the power is lost, and what is left")
  ),
  bug: Flag.Literals("bug", Object.keys(PlantedBug.environments)).pipe(
    Flag.withDescription("Plant a bug, which must be found"),
    Flag.optional
  ),
  recording: Flag.String("recording").pipe(
    Flag.withMetavar("FOLDER"),
    Flag.withDescription("Reuse the recording of a failed run instead of making new recordings"),
    Flag.optional
  ),
  image: Flag.Int("image").pipe(
    Flag.withDescription("Build only the image with this number"),
    Flag.optional
  )
}

const command = Command.make("power-loss", flags, ({ bug, image, images, recording, seed }) =>
  Effect.gen(function* () {
    const options = { images, seed, say: (line: string) => console.error(line) }
    const report = yield* Option.isSome(recording)
      ? Campaign.again({
          ...options,
          folder: recording.value,
          image: Option.getOrUndefined(image)
        })
      : Campaign.run({
          ...options,
          parent: tmpdir(),
          bug: PlantedBug.environments[Option.getOrElse(bug, () => "")]
        })
    console.log(`${Campaign.details(report)}\n${Campaign.summary(report)}`)
    const problems = Campaign.shortcomings(report)
    if (problems.length > 0) return yield* new NotAsItMustBe({ message: problems.join("; ") })
  })
)

ScriptCommand.runMain(command)
