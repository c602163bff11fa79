/**
 * `npm run proof`: tries each of Sealog's main claims, and ends with one table (docs/internals/proof.md).
 *
 * Progress goes to stderr and the table to stdout. The exit code is 0 if every claim holds, 1 if a claim
 * failed, and 2 if this machine could not try a claim. Proof: `test/proof/Proof.test.ts`.
 */
import { spawnSync } from "node:child_process"
import { randomInt } from "node:crypto"
import { mkdtempSync, writeFileSync } from "node:fs"
import { availableParallelism, tmpdir } from "node:os"
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Claims from "../test/proof/Claims.ts"
import * as Proof from "../test/proof/Proof.ts"
import * as Runs from "../test/proof/Runs.ts"
import * as Table from "../test/proof/Table.ts"
import * as Verdict from "../test/proof/Verdict.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

class ProofRefused extends Data.TaggedError("ProofRefused")<{ readonly message: string }> {}

/** More commands at once would compete for the disk instead of the processors. */
const lanesMax = 4
const seedMax = 2 ** 30

const commit = (): string => {
  const line = ["describe", "--always", "--abbrev=12", "--dirty= with uncommitted changes"]
  const { status, stdout } = spawnSync("git", line, { cwd: import.meta.dirname, encoding: "utf8" })
  return status === 0 ? stdout.trim() : "unknown"
}

const flags = {
  minutes: Flag.Int("minutes").pipe(
    Flag.withDefault(0),
    Flag.withDescription(
      "Repeats the seeded claims with new seeds until this many minutes have passed"
    )
  ),
  seed: Flag.Int("seed").pipe(
    Flag.optional,
    Flag.withDescription("The first seed; random by default")
  ),
  only: Flag.Literals(
    "only",
    Claims.all.map(({ name }) => name)
  ).pipe(Flag.optional, Flag.withDescription("Tries only this claim"))
}

const command = Command.make(
  "proof",
  flags,
  Effect.fnUntraced(function* ({ minutes, only, seed: chosenSeed }) {
    const seed = Option.getOrElse(chosenSeed, () => randomInt(seedMax))
    if (minutes < 0) return yield* new ProofRefused({ message: "--minutes must not be negative" })
    if (seed < 0 || seed > seedMax) {
      return yield* new ProofRefused({ message: `--seed must be between 0 and ${seedMax}` })
    }
    const claims = Claims.all.filter(({ name }) => Option.isNone(only) || only.value === name)
    const folder = mkdtempSync(join(tmpdir(), "sealog-proof-"))
    const cores = availableParallelism()
    const heading = `commit ${commit()}, Node ${process.versions.node}, ${cores} cores, seed ${seed}\nlogs and histories: ${folder}`
    yield* ScriptCommand.say(`${heading}\nthe first round takes up to ten minutes on two cores\n`)
    const startedAt = performance.now()
    const evidence = yield* Proof.collect({
      ...{ claims, folder, minutes, seed },
      lanes: Math.min(cores, lanesMax),
      run: Runs.run,
      say: ScriptCommand.say
    })
    const seconds = Math.round((performance.now() - startedAt) / 1_000)
    const report = `\n${heading}\ntook ${seconds} s\n\n${Table.text(evidence)}\n`
    writeFileSync(join(folder, "table.txt"), report)
    process.stdout.write(report)
    process.exitCode = Verdict.exitCodeOf(evidence.map(Verdict.of))
  })
)

ScriptCommand.runMain(command)
