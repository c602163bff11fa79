/**
 * The network between the nodes: a `Traffic` for each ordered pair of nodes.
 *
 * Proof: `test/nemesis/Plan.test.ts`.
 */
import type { Traffic } from "./Flow.ts"
import * as Link from "./Link.ts"
import { Links } from "./Links.ts"

/** One direction of the link between two nodes. */
export type Pair = readonly [from: string, to: string]

export interface Trouble {
  readonly pairs: ReadonlyArray<Pair>
  readonly traffic: Traffic
}

/** Mutable. */
export class PeerLinks extends Links<Trouble> {
  /** The traffic of a link that has no fault. */
  private readonly usual: Traffic

  constructor(apartMillis = 0) {
    super()
    this.usual = apartMillis === 0 ? Link.pass : Link.delay(apartMillis)
  }

  protected override updateProxies(): void {
    for (const [target, proxy] of this.proxies) {
      for (const origin of this.proxies.keys()) {
        if (origin === target) continue
        const toTarget = this.traffic(origin, target)
        proxy.set(Link.joined({ toTarget, toClient: this.traffic(target, origin) }), origin)
      }
    }
  }

  private traffic(from: string, to: string): Traffic {
    const isOfPair = ([a, b]: Pair) => a === from && b === to
    return this.newest(({ pairs }) => pairs.some(isOfPair))?.traffic ?? this.usual
  }
}

/** Returns the pairs between two groups of nodes, in both directions. */
export const between = (
  part: ReadonlyArray<string>,
  other: ReadonlyArray<string>
): ReadonlyArray<Pair> =>
  part.flatMap((a) =>
    other.flatMap(
      (b): Array<Pair> => [
        [a, b],
        [b, a]
      ]
    )
  )

/** Returns the pairs from the first group to the second only. */
export const oneWay = (
  part: ReadonlyArray<string>,
  other: ReadonlyArray<string>
): ReadonlyArray<Pair> => part.flatMap((a) => other.map((b): Pair => [a, b]))
