/**
 * `npm run -s verify -- nemesis [--cutover] --episodes N [--seed S]`: injects faults into clusters of real
 * processes while clients use them, then checks the clients' histories (`test/nemesis/Episode.ts`). The
 * episodes have seeds S … S+N−1.
 *
 * With `--cutover`, each episode has a cutover in the middle, and the fault strikes at one of its steps
 * (`test/nemesis/CutoverEpisode.ts`).
 *
 * Progress goes to stderr and the report to stdout. The last line is `episodes N, operations N, violations N,
 * undecided N`, followed by `, client errors N` with `--cutover`. The exit code is 0 only if there are no
 * violations, undecided histories or such errors, and writes resumed in time after the leader was killed
 * (`Report.tooSlow`). Proof: `test/nemesis/Nemesis.test.ts`, `Cutover.test.ts`, `CutoverFindings.test.ts`.
 */
import { mkdirSync } from "node:fs"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Campaign from "../../test/nemesis/Campaign.ts"
import { cutoverLies, lies } from "../../test/nemesis/Planted.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

class NemesisEnded extends Data.TaggedError("NemesisEnded")<{ readonly message: string }> {}

/** Runs before the first episode, so that a bad path does not cost a run. */
const createFolder = (path: string) =>
  Effect.try({
    try: () => mkdirSync(path, { recursive: true }),
    catch: (cause) => new NemesisEnded({ message: `--histories needs a folder: ${cause}` })
  })

const command = Command.make(
  "nemesis",
  {
    cutover: Flag.Boolean("cutover").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Runs a cutover in each episode, with a fault at one of its steps")
    ),
    episodes: Flag.Int("episodes").pipe(
      Flag.withDefault(10),
      Flag.withDescription("The number of episodes, which run one after the other")
    ),
    seed: Flag.Int("seed").pipe(
      Flag.withDefault(1),
      Flag.withDescription("The seed of the first episode; a seed determines the plan of faults")
    ),
    nodes: Flag.Literals("nodes", ["3", "5"]).pipe(
      Flag.optional,
      Flag.withDescription("The size of the cluster; by default the seed decides")
    ),
    planted: Flag.Literals("planted", [...lies, ...cutoverLies]).pipe(
      Flag.optional,
      Flag.withDescription("Plants a bug in the recorder or in the nodes, which the run must find")
    ),
    apart: Flag.Int("apart").pipe(
      Flag.withDefault(0),
      Flag.withDescription("One-way latency between nodes, in milliseconds")
    ),
    keep: Flag.Boolean("keep").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Keeps every episode's directory")
    ),
    histories: Flag.String("histories").pipe(
      Flag.optional,
      Flag.withDescription("Writes each episode's history into this folder, for porcupine and Elle")
    )
  },
  ({ cutover, histories, nodes, planted, ...rest }) =>
    Effect.gen(function* () {
      const lie = Option.getOrUndefined(planted)
      const nodeCount = Option.getOrUndefined(nodes)
      const options = {
        ...rest,
        nodes: nodeCount && (nodeCount === "3" ? 3 : 5),
        planted: lie,
        histories: Option.getOrUndefined(histories)
      } as const
      if (rest.episodes < 1) {
        return yield* new NemesisEnded({ message: "--episodes must be at least 1" })
      }
      if (lie !== undefined && Campaign.isOfCutover(lie) !== cutover) {
        return yield* new NemesisEnded({
          message: `--planted ${lie} works only ${cutover ? "without" : "with"} --cutover`
        })
      }
      if (options.histories !== undefined) yield* createFolder(options.histories)
      const { isGood, text } = yield* cutover
        ? Campaign.withCutover(options)
        : Campaign.ordinary(options)
      yield* Effect.sync(() => console.log(text))
      if (!isGood)
        return yield* new NemesisEnded({ message: "the run failed; see the report above" })
    })
)

ScriptCommand.runMain(command)
