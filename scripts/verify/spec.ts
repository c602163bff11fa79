/**
 * Runs the executable model of the cutover:
 * `npm run -s verify -- spec [--traces N --steps N --seed S] [--keep]`.
 *
 * The run succeeds only if all of the following hold and no trace ended early:
 * - The safe variants keep their invariants in every trace, and together they reach every witness.
 * - Each gap variant breaks the invariant that it names.
 * - The real core follows the protocol's traces move by move.
 *
 * Proof: `test/spec/Verdict.test.ts`, and the gaps themselves: an unneeded rule shows up as an uncaught gap.
 * `--keep` selects a new set of traces for `test/spec/Traces.test.ts` to follow.
 */

import { readFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import * as Flag from "effect/cli/Flag"
import * as CoreTraces from "../../test/spec/CoreTraces.ts"
import * as Quint from "../../test/spec/Quint.ts"
import * as Verdict from "../../test/spec/Verdict.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("spec", {
  traces: Flag.Int("traces").pipe(Flag.withDefault(500)),
  steps: Flag.String("steps").pipe(Flag.withDefault("50")),
  seed: Flag.String("seed").pipe(Flag.withDefault("1")),
  keep: Flag.Boolean("keep").pipe(Flag.withDefault(false))
})
const { seed, steps } = values
const source = readFileSync(Quint.model, "utf8")
const variants = [...source.matchAll(/^module (\w+) [^}]*?OFF = Set\(([^)]*)\)/gm)].map(
  ([, name, off]) => ({ name: name!, off: off!.split(",").map((rule) => rule.trim()) })
)
const safes = variants.filter(({ name }) => name.startsWith("safe"))
const gaps = [...source.matchAll(/^module gap(\w+) [^}]*?val mustBreak = (\w+)/gm)]
const rules = [...source.matchAll(/^ {4}\| (\w+) +\/\/ /gm)].map(([, name]) => name!)
const witnesses = [
  ...source.slice(source.indexOf("--- Witnesses")).matchAll(/^ {2}val (\w+) = seen/gm)
].map(([, name]) => name!)
const conjuncts = /val safety = and \{([^}]*)\}/.exec(source)?.[1] ?? ""
const invariants = conjuncts.split(",").map((name) => name.trim())
/** The core can follow only these variants. With any other rule off, the model diverges from the core. */
const coreVariants = safes.filter(({ off }) =>
  off.every((rule) => ["", "AppendGuard", "Rotations"].includes(rule))
)
const followedCount = 100
const gapSamples = 5_000

const report = ({ isRight, text }: Verdict.Check) =>
  console.log(`${isRight ? "ok  " : "FAIL"} ${text}`)

/** Runs `work` on the items, one per processor at a time, and reports the results in the items' order. */
async function inTurn<A, B>(
  items: ReadonlyArray<A>,
  work: (item: A) => Promise<B>,
  onResult: (item: A, result: B) => void
): Promise<void> {
  const pending: Array<{ readonly item: A; readonly result: Promise<B> }> = []
  const next = async () => {
    const first = pending.shift()
    if (first !== undefined) onResult(first.item, await first.result)
  }
  for (const item of items) {
    if (pending.length >= availableParallelism()) await next()
    pending.push({ item, result: work(item) })
  }
  while (pending.length > 0) await next()
}

Quint.install()
console.log(`invariants: ${invariants.join(", ")}`)
const safeResults: Array<Verdict.Safe> = []
await inTurn(
  safes,
  ({ name: main }) => {
    const rest = ["--invariants", ...invariants, "--witnesses", ...witnesses]
    return Quint.run({ main, samples: values.traces, steps, seed, rest })
  },
  ({ name }, output) => {
    const result = Verdict.safeOf(name, output, witnesses)
    const check = Verdict.safeCheck(result, Number(steps))
    safeResults.push(result)
    report(check)
    if (!check.isRight) console.log(output.text)
  }
)
for (const check of Verdict.witnessChecks({ safes: safeResults, witnesses })) report(check)

const gapResults: Array<Verdict.Gap> = []
await inTurn(
  gaps,
  ([, name]) => {
    const rest = ["--invariant=mustBreak"]
    return Quint.run({ main: `gap${name}`, samples: gapSamples, steps, seed, rest })
  },
  ([, name, invariant], { text, verdict }) => {
    const result = { name: name!, invariant: invariant!, verdict }
    gapResults.push(result)
    report(Verdict.gapCheck(result))
    if (verdict === "failed") console.log(text)
  }
)
const neverOff = rules.filter((rule) => !variants.some(({ off }) => off.includes(rule)))
for (const rule of neverOff) report(Verdict.neverOffCheck(rule))

const followedResults: Array<Verdict.Followed> = []
const pool: Array<Awaited<ReturnType<typeof CoreTraces.made>>[number]> = []
await inTurn(
  coreVariants,
  ({ name: variant }) => CoreTraces.made({ variant, count: followedCount, steps, seed }),
  ({ name }, traces) => {
    const departures = CoreTraces.departures(traces)
    const traceCount = traces.length
    const result = { name, traceCount, departureCount: departures.length }
    followedResults.push(result)
    report(Verdict.followedCheck(result))
    for (const departure of departures.slice(0, 1)) console.log(departure)
    pool.push(...traces)
  }
)
if (values.keep) console.log(CoreTraces.keep(pool))
const { exitCode, lastLine } = Verdict.verdictOf({
  steps: Number(steps),
  witnesses,
  safes: safeResults,
  gaps: gapResults,
  followed: followedResults,
  neverOff
})
console.log(lastLine)
process.exitCode = exitCode
