/**
 * Limits the resources that clients hold on a node. Each kind of resource has a total limit, and each client
 * gets a share of that limit (SPEC §9).
 *
 * One client cannot use up the resources that other clients need. Releasing a resource always subtracts the
 * amount that was added, so the usage counts do not drift.
 * Proof: `Quotas.test.ts`, `test/security/OneClient.test.ts`.
 */
import type { Pin } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"

const kinds = ["connections", "requests", "bytes", "watches", "audits", "snapshots"] as const
/**
 * A kind of resource that a client can hold. `bytes` is the total size of the writes that wait for a
 * response.
 */
export type Resource = (typeof kinds)[number]
export type Load = Readonly<Partial<Record<Resource, number>>>

/**
 * The client that is charged for a resource. A client that was granted access is identified by the hash of
 * its public key. All other clients count together as `"strangers"`.
 */
export type Holder = Pin | "strangers"

/** A client that was granted access may use 1/4 of a limit. All other clients together may use 1/64. */
const clientParts = 4
const strangerParts = 64

/** Returns one client's share of a limit. */
export const shareOf = (max: number): number => Math.ceil(max / clientParts)
/** Returns the combined share of all clients that have not been granted access. */
export const strangersShareOf = (max: number): number => Math.ceil(max / strangerParts)
const partOf = (max: number, holder: Holder): number =>
  holder === "strangers" ? strangersShareOf(max) : shareOf(max)

/** The limit that a request would exceed. */
export interface Full {
  readonly held: Resource
  readonly max: number
  /**
   * The current usage, without the refused request. For a per-client limit, this is the client's usage. For a
   * node-wide limit, it is the usage of all clients.
   */
  readonly taken: Load
}

/** The resources in use on one node. Mutable. */
export class Quotas {
  private readonly max: Readonly<Record<Resource, number>>
  private all: Load = {}
  private readonly holderLoads = new Map<Holder, Load>()

  constructor(max: Readonly<Record<Resource, number>>) {
    this.max = max
  }

  /**
   * Reserves the resources in `load`. If that would exceed a limit, reserves nothing and returns the limit.
   *
   * A request may exceed a limit if nothing else is reserved against that limit. Without this exception, a
   * request that is larger than the limit could never run.
   */
  take(load: Load, holder: Holder | undefined): Full | undefined {
    const holderLoad = holder === undefined ? undefined : (this.holderLoads.get(holder) ?? {})
    for (const held of kinds) {
      const amount = load[held]
      if (amount === undefined) continue
      const max = this.max[held]
      if (holder !== undefined && holderLoad !== undefined) {
        const part = partOf(max, holder)
        if (!fits(holderLoad[held], amount, part)) return { held, max: part, taken: holderLoad }
      }
      if (!fits(this.all[held], amount, max)) return { held, max, taken: this.all }
    }
    this.all = sum(this.all, load, 1)
    if (holder !== undefined && holderLoad !== undefined)
      this.holderLoads.set(holder, sum(holderLoad, load, 1))
    return undefined
  }

  /** Releases resources that were reserved by a call to {@link take}. */
  give(load: Load, holder: Holder | undefined): void {
    this.all = sum(this.all, load, -1)
    if (holder === undefined) return
    const rest = sum(this.holderLoads.get(holder) ?? {}, load, -1)
    if (kinds.some((held) => rest[held] !== undefined)) this.holderLoads.set(holder, rest)
    else this.holderLoads.delete(holder)
  }
}

const fits = (inUse: number | undefined, amount: number, max: number): boolean =>
  inUse === undefined || inUse + amount <= max

/** Adds `load` to `inUse`, or subtracts it. The result omits any resource that drops to zero. */
function sum(inUse: Load, load: Load, sign: 1 | -1): Load {
  const all: Partial<Record<Resource, number>> = { ...inUse }
  for (const held of kinds) {
    const amount = load[held]
    if (amount === undefined || amount === 0) continue
    const rest = (inUse[held] ?? 0) + sign * amount
    invariant(rest >= 0, "only a counted load is released")
    if (rest === 0) delete all[held]
    else all[held] = rest
  }
  return all
}
