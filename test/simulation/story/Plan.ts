/** What a seed switches on in the story, and the cluster that it founds for that. */
import * as Level from "../../../src/domain/membership/level/Level.ts"
import type { NodeSettings } from "../../../src/services/node/NodeConfig.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import * as Stories from "../damage/Stories.ts"
import * as Directed from "../operators/Directed.ts"
import * as Erasure from "../operators/Erasure.ts"
import { type Theme, themes } from "../operators/Tasks.ts"
import * as Program from "../Program.ts"
import type { Run } from "../Search.ts"
import * as Quota from "./Quota.ts"

/** The switches that cause faults. Each has a flag. */
export const parts = ["operators", "purge", "damage", "expiry"] as const
export const switches = [...parts, "quota", "watchers", "locks", "leaderWay"] as const
export type Part = (typeof parts)[number]

/** The seed draws everything that is not selected. */
export interface Selection {
  readonly parts?: ReadonlyArray<Part> | undefined
  readonly nodes?: number | undefined
}

export interface Plan {
  readonly on: ReadonlySet<(typeof switches)[number]>
  /** A part that runs alone also plays the situations that other faults would disturb. */
  readonly isAlone: boolean
  readonly theme: Theme
  readonly damage: Stories.Name | undefined
  readonly situation: Directed.Situation | undefined
  readonly program: Program.Program
  readonly settings: Partial<NodeSettings>
}

export function of({ schedule, seed }: Run, selection: Selection): Plan {
  const { below } = seededNumbers(seed ^ 0x570e7)
  const on = new Set(selection.parts ?? switches.filter(() => below(2) === 0))
  if (selection.parts === undefined && (below(2) === 0 || !parts.some((part) => on.has(part))))
    on.add("operators")
  const isAlone = parts.filter((part) => on.has(part)).length === 1
  const sizes = selection.parts ? [3, 3, 3, 3, on.has("operators") ? 3 : 5] : [1, 3, 3, 3, 3, 5]
  const founders = selection.nodes ?? sizes[below(sizes.length)]!
  const theme = selection.parts?.includes("purge") ? Erasure.theme : themes[seed % themes.length]!
  const turns = isAlone ? Stories.turns : Stories.undirected
  const turn = founders === 1 ? "lastCopies" : turns[seed % turns.length]
  const damage = on.has("damage") ? turn : undefined
  const isDirected = isAlone && on.has("operators") && founders === 3
  const situation = isDirected ? Directed.situationOf(seed) : undefined
  const { founding, upgrade } = situation ?? foundingOf(seed, { on, isAlone, theme, damage })
  const program: Program.Program = {
    seed,
    schedule,
    founders,
    spares: 1,
    mode: "safety",
    pace: { ...Program.drawn(seed, 3).pace, preVote: true, messageBytesMax: 1 << 20 },
    faults: [],
    isCopied: false,
    founding,
    upgrade,
    rebuild: { intervalMillis: 0, retryMillis: 1_000, waitMillis: 2_000 }
  }
  const settings = {
    // With a small limit, the sweep needs several entries.
    ...(on.has("expiry") && {
      checkIntervalMillis: 10_000,
      expiryKeysMax: seed % 3 === 0 ? 2 : 1_024
    }),
    ...(damage && {
      // A comparison would give checksums to all members.
      scanDelayMillis: damage === "mixedFormats" ? 60_000 : 100 + below(2_000),
      checkIntervalMillis: (isAlone ? 500 : 3_000) + below(2_000)
    }),
    // A snapshot may copy a stale row, which is a stated limit, or another nonce, which I6 would report.
    ...((damage === "staleRows" || damage === "otherNonce") && { compactionEntries: 10_000 }),
    ...(on.has("quota") && { storeBytesMax: Quota.bytesMax })
  }
  return { on, isAlone, theme, damage, situation, program, settings }
}

function foundingOf(
  seed: number,
  { damage, isAlone, on, theme }: Pick<Plan, "damage" | "isAlone" | "on" | "theme">
): Omit<Directed.Situation, "play"> {
  const { below } = seededNumbers(seed ^ 0x09e7)
  const mayBeOlder = isAlone && on.has("operators")
  const isOld = below(2) === 0 && mayBeOlder && theme.includes("upgrade")
  const upgradeFrom = (level: number) => ({ level, node: 1, atMillis: 0 })
  if (damage === "mixedFormats")
    return { founding: { isSealed: true }, upgrade: upgradeFrom(Level.rowChecksums - 1) }
  const isSealed =
    (on.has("operators") && !theme.includes("encrypt")) ||
    ["otherNonce", "strayRow", "undecryptableEntry"].includes(damage ?? "") ||
    below(mayBeOlder ? 4 : 2) === 0
  return { founding: { isSealed }, upgrade: isOld ? upgradeFrom(Level.commonToPinned) : undefined }
}
