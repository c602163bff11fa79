/**
 * `npm run -s verify -- fuzz --inputs N --seed S [--decoder NAME]`: feeds N inputs in total to all decoders,
 * or to the named decoder. The inputs are derived from valid inputs.
 *
 * Prints a line for each decoder, and findings with the command that reproduces them. The last line is
 * `inputs N, decoders N, crashes N, hangs N, untyped N`. The exit code is 0 only if there were inputs and the
 * last three counts are 0. Proof: `test/fuzz/Fuzz.test.ts`, `FuzzCommand.test.ts`.
 */
import * as Flag from "effect/cli/Flag"
import * as DecoderList from "../../test/fuzz/DecoderList.ts"
import * as PlantedDecoders from "../../test/fuzz/PlantedDecoders.ts"
import * as Supervisor from "../../test/fuzz/Supervisor.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("fuzz", {
  inputs: Flag.Int("inputs").pipe(Flag.withDefault(100_000)),
  seed: Flag.Int("seed").pipe(Flag.withDefault(1)),
  decoder: Flag.String("decoder").pipe(Flag.withDefault(undefined))
})

/** An input takes microseconds, but the limit is generous because the machine may be busy. */
const hangMillis = 15_000
const findingsShown = 5
const totals = { inputs: 0, decoders: 0, crash: 0, hang: 0, untyped: 0 }
let isUsable = true

function parseOptions(): {
  readonly names: ReadonlyArray<string>
  readonly seed: number
  inputs: number
} {
  const { inputs, seed } = values
  if (!Number.isSafeInteger(inputs) || inputs < 1) throw new Error("--inputs must be at least 1")
  if (!Number.isSafeInteger(seed) || seed < 0) throw new Error("--seed must be at least 0")
  const decoderNames = DecoderList.decoders.map(({ name }) => name)
  const names = values.decoder === undefined ? decoderNames : [values.decoder]
  // A decoder with a planted bug runs only if `--decoder` names it.
  const plantedNames = PlantedDecoders.decoders.map(({ name }) => name)
  if (!names.every((name) => decoderNames.includes(name) || plantedNames.includes(name))) {
    throw new Error(`--decoder must be one of ${decoderNames.join(", ")}`)
  }
  return { names, seed, inputs: Math.ceil(inputs / names.length) }
}

async function fuzz(): Promise<void> {
  const { inputs, names, seed } = parseOptions()
  for (const name of names) {
    const outcome = await Supervisor.run(name, { seed, inputs, hangMillis })
    const { accepted, findings, reached } = outcome
    totals.inputs += outcome.inputs
    totals.decoders += 1
    console.log(`${name}: ${outcome.inputs} inputs, ${accepted} accepted, ${reached} verdicts`)
    for (const { kind } of findings) totals[kind] += 1
    for (const { hex, kind, number, says } of findings.slice(0, findingsShown)) {
      console.log(`  ${kind} at input ${number}: ${says}\n    ${hex}`)
      console.log(
        `    npm run -s verify -- fuzz --decoder ${name} --seed ${seed} --inputs ${number + 1}`
      )
    }
  }
}

try {
  await fuzz()
} catch (cause) {
  // This is a bad option. Decoder errors are reported as findings instead.
  console.log(cause instanceof Error ? cause.message : String(cause))
  isUsable = false
}
const { crash, decoders, hang, inputs, untyped } = totals
console.log(
  `inputs ${inputs}, decoders ${decoders}, crashes ${crash}, hangs ${hang}, untyped ${untyped}`
)
process.exitCode = isUsable && inputs > 0 && crash + hang + untyped === 0 ? 0 : 1
