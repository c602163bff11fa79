/**
 * The proxies in front of the nodes, and the network faults that are active on them. Where faults overlap,
 * the newest wins.
 *
 * Every change is applied to every proxy, so a fault has no effect after it ends.
 * Proof: `test/nemesis/Plan.test.ts`.
 */
import type { Proxy } from "./Proxy.ts"

/** Mutable. */
export abstract class Links<Trouble> {
  protected readonly proxies = new Map<string, Pick<Proxy, "set">>()
  private readonly troubles: Array<Trouble> = []

  /** Registers the proxy in front of a node. */
  add(nodeName: string, proxy: Pick<Proxy, "set">): void {
    this.proxies.set(nodeName, proxy)
    this.updateProxies()
  }

  begin(trouble: Trouble): void {
    this.troubles.push(trouble)
    this.updateProxies()
  }

  end(trouble: Trouble): void {
    const at = this.troubles.indexOf(trouble)
    if (at >= 0) this.troubles.splice(at, 1)
    this.updateProxies()
  }

  /** Ends all faults. */
  heal(): void {
    this.troubles.length = 0
    this.updateProxies()
  }

  protected newest(concerns: (trouble: Trouble) => boolean): Trouble | undefined {
    return this.troubles.findLast(concerns)
  }

  /** Applies the active faults to every proxy. Called after each change. */
  protected abstract updateProxies(): void
}
