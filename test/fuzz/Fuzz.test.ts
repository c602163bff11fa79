/** Fuzzes every decoder briefly, and shows that the fuzzer finds planted bugs. */
import { describe, expect, it } from "vitest"
import * as Campaign from "./Campaign.ts"
import * as DecoderList from "./DecoderList.ts"
import * as PlantedDecoders from "./PlantedDecoders.ts"
import * as Supervisor from "./Supervisor.ts"

const inputs = 1_000

describe("under fuzzing,", () => {
  // Runs in this process, to save starting one per decoder. The test's time-out catches a hang.
  it.each(DecoderList.decoders.map((decoder) => [decoder.name, decoder] as const))(
    "the decoder %s returns a value or a typed error for every input",
    (_, decoder) => {
      const outcome = Campaign.run(decoder, { seed: 1, inputs })
      expect(outcome.findings).toEqual([])
      expect(outcome.accepted).toBeGreaterThanOrEqual(decoder.seeds.length)
      expect(outcome.reached).toBeGreaterThan(1)
    }
  )
})

describe("a run of the fuzzer", () => {
  const decoder = DecoderList.decoders[0]!
  const inputsOf = (options: { readonly seed: number; readonly inputs: number }) => {
    const hexInputs: Array<string> = []
    const watch = (_: number, bytes: Uint8Array) =>
      hexInputs.push(Buffer.from(bytes).toString("hex"))
    Campaign.run(decoder, { ...options, watch })
    return hexInputs
  }

  it("generates the same inputs for the same seed, and different inputs for another seed", () => {
    const first = inputsOf({ seed: 5, inputs: 400 })
    expect(inputsOf({ seed: 5, inputs: 800 }).slice(0, 400)).toEqual(first)
    expect(inputsOf({ seed: 6, inputs: 400 })).not.toEqual(first)
  })
})

describe("the fuzzer", () => {
  const options = { seed: 1, inputs: 3_000, hangMillis: 15_000 }
  /** Only the hanging decoder gets a short limit. A busy machine could make the others exceed it. */
  const optionsOf = (planted: string) =>
    planted === "hangs" ? { ...options, hangMillis: 500 } : options

  it.each<readonly [planted: string, kind: Campaign.Kind, description: RegExp]>([
    ["throws", "crash", /threw RangeError/],
    ["hangs", "hang", /no verdict/],
    ["allocates", "crash", /bytes of memory|threw|ended the process/],
    ["collects", "crash", /bytes of memory|threw|ended the process/],
    ["dies", "crash", /ended the process: SIGKILL/],
    ["two-spellings", "untyped", /non-canonical encoding/],
    ["undeclared", "untyped", /refuses with RangeError/],
    ["in-pieces", "untyped", /two verdicts/]
  ])("finds the bug in a deliberately faulty decoder: %s", async (planted, kind, description) => {
    const { findings } = await Supervisor.run(planted, optionsOf(planted))
    const match = findings.find((finding) => finding.kind === kind)
    expect(match?.says).toMatch(description)
    // The finding includes the bytes, so that the input can become a regression test.
    expect(match?.hex).toMatch(/^([0-9a-f]{2})*$/)
  })

  it.each<readonly [planted: string, bytes: RegExp]>([
    // `hangs` needs a step of 0 and a nonzero count. `dies` needs more bytes than the seed has.
    ["hangs", /^00.{6}(?!00)../],
    ["dies", /^(?=.*[1-9a-f]).{20,}$/]
  ])(
    "reports the input bytes on which a decoder hangs or kills its process: %s",
    async (planted, bytes) => {
      const { findings } = await Supervisor.run(planted, optionsOf(planted))
      expect(findings.length).toBeGreaterThan(0)
      for (const { hex } of findings) expect(hex).toMatch(bytes)
    }
  )

  it("reports no finding for a correct decoder", async () => {
    const outcome = await Supervisor.run("right", options)
    expect(outcome).toMatchObject({ inputs: options.inputs, findings: [] })
    expect(outcome.accepted).toBeGreaterThan(0)
  })

  it("reports a decoder that refuses its own valid sample", () => {
    const right = PlantedDecoders.decoders[0]!
    const { findings } = Campaign.run({ ...right, seeds: [Buffer.of(1)] }, { seed: 1, inputs: 1 })
    expect(findings.map(({ says }) => says)).toEqual([expect.stringMatching(/its own seed/)])
  })
})
