/**
 * `npm run -s verify -- damage-rounds --rounds 6 --seed 1`: damages the state files of real nodes under load
 * (`test/damage-rounds/DamageRounds.ts`).
 *
 * The last line is `rounds …, writes …, reads …, harmless …, repaired …, left to the operator …, wrong …`.
 * With `--single`, it damages the state or log of one node instead (`test/damage-rounds/SingleRounds.ts`).
 * The exit code is 0 only if no round is wrong.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as DamageRounds from "../../test/damage-rounds/DamageRounds.ts"
import * as SingleRounds from "../../test/damage-rounds/SingleRounds.ts"
import * as TemporaryDirectory from "../processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const flags = {
  count: Flag.Int("rounds").pipe(
    Flag.withDefault(6),
    Flag.withDescription("How many files to damage")
  ),
  firstSeed: Flag.Int("seed").pipe(
    Flag.withDefault(1),
    Flag.withDescription("Decides the writes and the damage. Each new cluster takes the next seed")
  ),
  workers: Flag.Int("workers").pipe(
    Flag.withDefault(1),
    Flag.withDescription("How many clusters run at once")
  ),
  isSingle: Flag.Boolean("single").pipe(
    Flag.withDefault(false),
    Flag.withDescription(
      "Damage the state or the log of a single node. Each round takes the next seed"
    )
  ),
  folder: Flag.String("keep").pipe(
    Flag.withDefault(""),
    Flag.withDescription(
      "With --single: keeps the sound directories here, so that a seed hits the same bytes again"
    )
  ),
  isPlanted: Flag.Boolean("planted").pipe(
    Flag.withDefault(false),
    Flag.withDescription("Change values in a cluster without checksums, which must be judged wrong")
  )
}

const runSingle = Effect.fnUntraced(function* (
  seeds: ReadonlyArray<number>,
  keptFolder: string,
  workers: number
) {
  const folder = keptFolder || (yield* TemporaryDirectory.make("damage-rounds"))
  for (const seed of seeds) yield* SingleRounds.prepare(folder, SingleRounds.variantOf(seed))
  const runRound = (seed: number) =>
    Effect.tap(SingleRounds.run(folder, seed), ({ outcome, text }) => {
      const again = `\nagain: npm run -s verify -- damage-rounds --single --rounds 1 --seed ${seed}${keptFolder && ` --keep ${keptFolder}`}`
      return ScriptCommand.say(
        `seed ${seed}: ${outcome}: ${text}${outcome === "wrong" ? again : ""}`
      )
    })
  const all = yield* Effect.forEach(seeds, runRound, { concurrency: workers })
  const sumOf = (name: "readableCount" | "savedCount") =>
    all.reduce((sum, round) => sum + round[name], 0)
  const countOf = (name: string) => all.filter(({ outcome }) => outcome === name).length
  const counts = SingleRounds.outcomes.map((name) => `${name} ${countOf(name)}`).join(", ")
  console.log(
    `rounds ${all.length}, keys ${all.length * SingleRounds.keyCount}, readable ${sumOf("readableCount")}, saved ${sumOf("savedCount")}, ${counts}`
  )
  if (countOf("wrong") > 0) return yield* Effect.fail(new Error("a round was wrong"))
}, Effect.scoped)

const command = Command.make(
  "damage-rounds",
  flags,
  ({ count, firstSeed, folder, isPlanted, isSingle, workers }) =>
    Effect.gen(function* () {
      if (count < 1 || workers < 1)
        return yield* Effect.fail(new Error("--rounds and --workers must be at least 1"))
      if (isSingle)
        return yield* runSingle(
          Array.from({ length: count }, (_, at) => firstSeed + at),
          folder,
          workers
        )
      const all: Array<DamageRounds.Round> = []
      let [nextSeed, remaining] = [firstSeed, count]
      const runCluster = Effect.gen(function* () {
        // Even a short run has a plaintext cluster and an encrypted one.
        const roundCount = Math.min(remaining, Math.ceil(count / 2), DamageRounds.roundsPerCluster)
        if (roundCount === 0) return
        const seed = nextSeed++
        remaining -= roundCount
        const again = (rounds: number) =>
          `again: npm run -s verify -- damage-rounds --rounds ${2 * rounds - 1} --seed ${seed}${isPlanted ? " --planted" : ""}`
        const onRound = ({ log, outcome, text }: DamageRounds.Round, number: number) => {
          const details =
            outcome === "harmless" || outcome === "repaired" ? "" : `\n${log}${again(number)}`
          return ScriptCommand.say(`seed ${seed}, round ${number}: ${outcome}: ${text}${details}`)
        }
        const rounds = yield* Effect.onError(
          DamageRounds.run({ seed, isPlanted, roundCount, onRound }),
          () => ScriptCommand.say(again(roundCount))
        )
        all.push(...rounds)
        remaining += roundCount - rounds.length
      })
      const work = Effect.repeat(runCluster, { while: () => remaining > 0 })
      yield* Effect.replicateEffect(work, workers, { concurrency: workers })
      const sumOf = (name: "writeCount" | "readCount") =>
        all.reduce((sum, round) => sum + round[name], 0)
      const countOf = (name: string) => all.filter(({ outcome }) => outcome === name).length
      const counts = DamageRounds.outcomes.map((name) => `${name} ${countOf(name)}`).join(", ")
      console.log(
        `rounds ${all.length}, writes ${sumOf("writeCount")}, reads ${sumOf("readCount")}, ${counts}`
      )
      if (countOf("wrong") > 0) return yield* Effect.fail(new Error("a round was wrong"))
    })
)

ScriptCommand.runMain(command)
