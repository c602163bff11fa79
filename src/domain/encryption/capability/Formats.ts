/**
 * The formats that a node must support to take part in encryption, and their versions in this release
 * (SPEC §14). The ids are sent in a `CapabilityAnswer`, so they must never be reused.
 * Proof: `Verdict.test.ts`.
 */

import * as Level from "../../membership/level/Level.ts"

export interface Format {
  readonly id: number
  readonly name: string
  readonly version: number
}

export const formats: ReadonlyArray<Format> = [
  { id: 1, name: "wrapped DEK", version: 1 },
  { id: 2, name: "raft envelope", version: 1 },
  { id: 3, name: "storage envelope", version: 1 },
  { id: 4, name: "registration", version: 1 },
  { id: 5, name: "sidecar", version: 1 },
  { id: 6, name: "snapshot header", version: 2 }
]

/** Returns the formats that a member must support in a cluster at this level (SPEC §15). */
export const ofLevel = (level: number): ReadonlyArray<Format> => [
  { id: 7, name: "cluster's data format", version: level }
]

/** The newest version of each format that this release supports, by format id. */
export const own: ReadonlyMap<number, number> = new Map(
  [...formats, ...ofLevel(Level.newest)].map(({ id, version }) => [id, version])
)

/**
 * Compares a node's format versions (`understood`) with the `needed` versions. Returns the first format whose
 * needed version the node does not support, if any.
 */
export const tooOld = (
  understood: ReadonlyMap<number, number>,
  needed = formats
): (Format & { readonly understood: number }) | undefined => {
  const missing = needed.find(({ id, version }) => (understood.get(id) ?? 0) < version)
  return missing && { ...missing, understood: understood.get(missing.id) ?? 0 }
}
