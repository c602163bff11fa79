/** Turns the flags of `npm run verify -- explore` into a plan. Proof: `Exploration.test.ts`. */
import type * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Bounds from "./Bounds.ts"
import type { Plan } from "./Exploration.ts"
import { bugs } from "./PlantedBugs.ts"

const text = (name: string) => Flag.String(name).pipe(Flag.withDefault(undefined))

export const options = {
  terms: text("terms"),
  crashes: text("crashes"),
  cutovers: text("cutovers"),
  writes: text("writes"),
  rotations: text("rotations"),
  compactions: text("compactions"),
  delays: text("delays"),
  unguarded: Flag.Boolean("unguarded").pipe(Flag.withDefault(false)),
  bug: text("bug"),
  planted: Flag.Boolean("planted").pipe(Flag.withDefault(false)),
  "states-max": text("states-max"),
  "seconds-max": text("seconds-max")
}

export type Flags = Partial<Command.Command.Config.Infer<typeof options>>

const statesMax = 50_000_000
const secondsMax = 600

/** Throws an error with a one-line message if a flag has an invalid value. */
export function planOf(flags: Flags): Plan {
  const names = Object.keys(bugs)
  if (flags.bug !== undefined && !names.includes(flags.bug)) {
    throw new Error(`--bug must be one of ${names.join(", ")}`)
  }
  const bug = flags.bug === undefined ? undefined : bugs[flags.bug]
  const base = bug === undefined ? Bounds.least : Bounds.searches[bug.search]
  const changes: { -readonly [Name in keyof Bounds.Bounds]?: Bounds.Bounds[Name] } = {}
  for (const name of ["terms", ...Bounds.budgetNames] as const) {
    const min = name === "terms" || name === "cutovers" ? 1 : 0
    const value = integerOf(name, flags[name], { min, max: Bounds.boundMax })
    if (value !== undefined) changes[name] = value
  }
  if (flags.unguarded) changes.hasGuard = false
  const isDefault = bug === undefined && Object.keys(changes).length === 0
  return {
    searches: isDefault ? Bounds.searches : { [flags.bug ?? "custom"]: { ...base, ...changes } },
    bug,
    planted: flags.planted ? bugs : undefined,
    limits: {
      statesMax: integerOf("states-max", flags["states-max"], { min: 1, max: 1e8 }) ?? statesMax,
      secondsMax: integerOf("seconds-max", flags["seconds-max"], { min: 1, max: 1e6 }) ?? secondsMax
    }
  }
}

function integerOf(
  name: string,
  text: string | undefined,
  { max, min }: { readonly min: number; readonly max: number }
): number | undefined {
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new Error(`--${name} must be an integer from ${min} to ${max}`)
}
