/**
 * Limits what clients hold of a node: each kind has a limit for all clients, and a share of it for each
 * (SPEC §9).
 *
 * What must never happen: one client uses up what the others need; something stays counted after it ended.
 * Proof: `Shares.test.ts`, `test/security/OneClient.test.ts`.
 */
import type { Pin } from "../Ids.ts"
import { invariant } from "../Invariant.ts"

const kinds = ["connections", "requests", "bytes", "watches", "audits", "snapshots"] as const
/** `bytes`: the size of unanswered writes. */
export type Held = (typeof kinds)[number]
export type Load = Readonly<Partial<Record<Held, number>>>

/** A client with access, by its key. All clients without access are one holder. */
export type Holder = Pin | "strangers"

/** A client may hold a quarter of a limit. Strangers together may hold a 64th. */
const clientParts = 4
const strangerParts = 64

/** The share of one client. */
export const shareOf = (max: number): number => Math.ceil(max / clientParts)
/** The share of all clients without access. */
export const strangersShareOf = (max: number): number => Math.ceil(max / strangerParts)
const partOf = (max: number, holder: Holder): number =>
  holder === "strangers" ? strangersShareOf(max) : shareOf(max)

/** The limit that a request would exceed. */
export interface Full {
  readonly held: Held
  readonly max: number
  /** What this client holds; if the limit is that of all clients, what they hold. */
  readonly taken: Load
}

/** Mutable: one per node. */
export class Shares {
  private readonly max: Readonly<Record<Held, number>>
  private all: Load = {}
  private readonly ofHolders = new Map<Holder, Load>()

  constructor(max: Readonly<Record<Held, number>>) {
    this.max = max
  }

  /** Counts a load, or returns the limit that it exceeds. The first of a kind always fits. */
  take(load: Load, holder: Holder | undefined): Full | undefined {
    const own = holder === undefined ? undefined : (this.ofHolders.get(holder) ?? {})
    for (const held of kinds) {
      const more = load[held]
      if (more === undefined) continue
      const max = this.max[held]
      if (holder !== undefined && own !== undefined) {
        const part = partOf(max, holder)
        if (!fits(own[held], more, part)) return { held, max: part, taken: own }
      }
      if (!fits(this.all[held], more, max)) return { held, max, taken: this.all }
    }
    this.all = sum(this.all, load, 1)
    if (holder !== undefined && own !== undefined) this.ofHolders.set(holder, sum(own, load, 1))
    return undefined
  }

  /** Ends what {@link take} has counted. */
  give(load: Load, holder: Holder | undefined): void {
    this.all = sum(this.all, load, -1)
    if (holder === undefined) return
    const rest = sum(this.ofHolders.get(holder) ?? {}, load, -1)
    if (kinds.some((held) => rest[held] !== undefined)) this.ofHolders.set(holder, rest)
    else this.ofHolders.delete(holder)
  }
}

const fits = (taken: number | undefined, more: number, max: number): boolean =>
  taken === undefined || taken + more <= max

/** Kinds of which nothing is left are absent. */
function sum(taken: Load, load: Load, sign: 1 | -1): Load {
  const all: Partial<Record<Held, number>> = { ...taken }
  for (const held of kinds) {
    const more = load[held]
    if (more === undefined || more === 0) continue
    const rest = (taken[held] ?? 0) + sign * more
    invariant(rest >= 0, "what ends has begun")
    if (rest === 0) delete all[held]
    else all[held] = rest
  }
  return all
}
