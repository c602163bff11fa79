/**
 * The network between the clients and the nodes: one proxy in front of each client endpoint.
 *
 * The proxies do not distinguish clients, so a fault on the link to a node affects all of them.
 * Proof: `test/nemesis/Plan.test.ts`.
 */
import * as Link from "./Link.ts"
import { Links } from "./Links.ts"

export interface Trouble {
  readonly nodeNames: ReadonlyArray<string>
  readonly link: Link.Link
}

/** Mutable. */
export class ClientLinks extends Links<Trouble> {
  protected override updateProxies(): void {
    for (const [nodeName, proxy] of this.proxies) {
      const trouble = this.newest(({ nodeNames }) => nodeNames.includes(nodeName))
      proxy.set(trouble?.link ?? Link.joined())
    }
  }
}

/** Maps a random number in [0, 1) to a faulty link. */
export const linkOf = (draw: number): Link.Link => links[Math.floor(draw * links.length)]!

/** A link that loses only responses still delivers the requests, so the node executes them. */
const links: ReadonlyArray<Link.Link> = [
  Link.cut,
  Link.blackHole(Link.hold),
  Link.blackHole(Link.drop),
  Link.joined({ toClient: Link.drop }),
  Link.joined({ toClient: Link.hold }),
  Link.joined({ toTarget: Link.delay(5, 200), toClient: Link.delay(5, 200) }),
  Link.joined({ toTarget: Link.slow(2_000), toClient: Link.slow(2_000) })
]
