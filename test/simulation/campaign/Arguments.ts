/** The flags of `npm run verify -- simulate`. */
import type * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as PlantedBugs from "../PlantedBugs.ts"
import * as Plan from "../story/Plan.ts"
import type * as StoryCampaign from "../story/StoryCampaign.ts"
import type * as Campaign from "./Campaign.ts"
import type * as Planting from "./Planting.ts"
import type * as Seed from "./Seed.ts"

export type Asked =
  | { readonly _tag: "Campaign"; readonly options: Campaign.Options }
  | { readonly _tag: "Story"; readonly options: StoryCampaign.Options }
  | { readonly _tag: "Planting"; readonly options: Planting.Options }
  | { readonly _tag: "Replay"; readonly options: Seed.Asked }

const text = (name: string) => Flag.String(name).pipe(Flag.withDefault(undefined))
const isSet = (name: string) => Flag.Boolean(name).pipe(Flag.withDefault(false))

export const flags = {
  seeds: text("seeds"),
  seed: text("seed"),
  schedule: text("schedule"),
  nodes: text("nodes"),
  workers: text("workers"),
  resume: text("resume"),
  only: text("only"),
  planted: isSet("planted"),
  story: isSet("story"),
  operators: isSet("operators"),
  purge: isSet("purge"),
  damage: isSet("damage"),
  expiry: isSet("expiry"),
  bug: text("bug")
}

/** Throws an error with a one-line message if the values are invalid, or do not go together. */
export function of(values: Partial<Command.Command.Config.Infer<typeof flags>>): Asked {
  const { bug, resume: stateFile } = values
  const seed = wholeNumber("seed", values.seed ?? "1", 0)
  const nodes = wholeNumber("nodes", values.nodes ?? "3", 1)
  const seeds = values.seeds === undefined ? undefined : wholeNumber("seeds", values.seeds, 1)
  const workers = wholeNumber("workers", values.workers ?? "1", 1)
  const schedule = wholeNumber("schedule", values.schedule ?? "0", 0)
  const isReplay = !values.planted && seeds === undefined
  if (values.schedule !== undefined && !isReplay)
    throw new Error("--schedule works only with a single seed")
  const selected = Plan.parts.filter((name) => values[name])
  if (values.story || selected.length > 0) {
    if (values.planted || (stateFile ?? values.only) !== undefined)
      throw new Error("the story cannot be combined with --planted, --resume or --only")
    if (![1, 3, 5].includes(nodes)) throw new Error("--nodes must be 1, 3 or 5")
    const selection = {
      parts: selected.length > 0 ? selected : undefined,
      nodes: values.nodes === undefined ? undefined : nodes
    }
    return { _tag: "Story", options: { ...selection, seed, schedule, seeds, workers, bug } }
  }
  if (nodes !== 3 && nodes !== 5) throw new Error("--nodes must be 3 or 5")
  // Throws if there is no such bug.
  PlantedBugs.named(bug)
  if (values.only !== undefined && !isReplay)
    throw new Error("--only works only with a single seed")
  if (stateFile !== undefined && (isReplay || values.planted)) {
    throw new Error("--resume needs --seeds, and cannot be combined with --planted")
  }
  if (values.planted) {
    const seedsMax = seeds ?? 2_000
    const start = values.seed === undefined ? {} : { seed }
    return { _tag: "Planting", options: { ...start, nodes, workers, bug, seedsMax } }
  }
  if (seeds !== undefined) {
    return { _tag: "Campaign", options: { seed, seeds, nodes, workers, bug, stateFile } }
  }
  return { _tag: "Replay", options: { seed, schedule, nodes, bug, only: positionsOf(values.only) } }
}

const positionsOf = (only: string | undefined): ReadonlyArray<number> | undefined =>
  only === "none" ? [] : only?.split(",").map((at) => wholeNumber("only", at, 0))

function wholeNumber(name: string, text: string, smallest: number): number {
  const number = /^\d+$/.test(text) ? Number(text) : Number.NaN
  if (Number.isSafeInteger(number) && number >= smallest) return number
  const what = name === "only" ? "none, or positions of faults as in 3,7" : "a whole number"
  throw new Error(`--${name} must be ${what}${smallest === 0 ? "" : ` of at least ${smallest}`}`)
}
