/**
 * Generates traces of the model with Quint, and replays them on the real core. Also selects the few traces
 * with the best coverage for `npm run test:all`.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { departureFrom } from "./CoreCluster.ts"
import * as ModelTrace from "./ModelTrace.ts"
import * as Quint from "./Quint.ts"

const tracesPath = join(import.meta.dirname, "traces.txt")
const tracesMax = 40

export interface Asked {
  readonly variant: string
  readonly count: number
  readonly steps: string
  readonly seed: string
}

/** Runs Quint on one variant, and returns all of its traces. */
export async function made({ count, seed, steps, variant }: Asked) {
  const directory = mkdtempSync(join(tmpdir(), "sealog-traces-"))
  try {
    const rest = [`--n-traces=${count}`, `--out-itf=${join(directory, "{seq}.itf.json")}`]
    const { text } = await Quint.run({ main: variant, samples: count, steps, seed, rest })
    const files = readdirSync(directory)
    if (files.length !== count) throw new Error(`${files.length} of ${count} traces\n${text}`)
    return files.map((file) =>
      ModelTrace.ofItf(
        `${variant} seed ${seed} number ${Number.parseInt(file, 10)}`,
        JSON.parse(readFileSync(join(directory, file), "utf8"))
      )
    )
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Replays the traces, and describes each trace from which the core departs. */
export const departures = (traces: ReadonlyArray<ModelTrace.Trace>): ReadonlyArray<string> =>
  traces.flatMap((trace) => departureFrom(trace) ?? [])

/** Returns the features that a trace covers: each move with the node state it produced, without numbers. */
const featuresOf = ({ steps }: ModelTrace.Trace): ReadonlySet<string> =>
  new Set(
    steps.flatMap(({ changed, move: { name } }) =>
      [...changed.values()].map((text) => `${name} ${text.replaceAll(/\d+|\[[^\]]*\]/g, "")}`)
    )
  )

/** Writes `traces.txt`. Greedily picks the trace that adds the most features to those already covered. */
export function keep(traces: ReadonlyArray<ModelTrace.Trace>): string {
  const all = new Set(traces.flatMap((trace) => [...featuresOf(trace)]))
  const coveredFeatures = new Set<string>()
  const candidates = new Map(traces.map((trace) => [trace, featuresOf(trace)]))
  const selection: Array<ModelTrace.Trace> = []
  const countNewFeatures = (trace: ModelTrace.Trace) =>
    [...candidates.get(trace)!].filter((feature) => !coveredFeatures.has(feature)).length
  while (selection.length < tracesMax && candidates.size > 0) {
    const best = [...candidates.keys()].reduce((a, b) =>
      countNewFeatures(b) > countNewFeatures(a) ? b : a
    )
    for (const feature of candidates.get(best)!) coveredFeatures.add(feature)
    candidates.delete(best)
    selection.push(best)
  }
  writeFileSync(tracesPath, `${selection.map(ModelTrace.format).join("\n")}\n`)
  return `kept ${selection.length} traces, which show ${coveredFeatures.size} of ${all.size} situations`
}
