/** Tests the plans that seeds produce, and the effect of network faults on the links. */
import { describe, expect, it } from "vitest"
import * as ClientLinks from "./ClientLinks.ts"
import * as CutoverPlan from "./CutoverPlan.ts"
import * as Failpoint from "./Failpoint.ts"
import * as Link from "./Link.ts"
import * as PeerLinks from "./PeerLinks.ts"
import * as Plan from "./Plan.ts"

describe("the random plan of faults to inject", () => {
  it("is the same for the same seed, and differs for another seed", () => {
    expect(Plan.make(7)).toEqual(Plan.make(7))
    expect(Plan.make(7)).not.toEqual({ ...Plan.make(8), seed: 7 })
    expect(Plan.make(7, 5)).toEqual({ ...Plan.make(7), nodeCount: 5 })
  })

  it("covers every kind of fault in consecutive seeds, and aims about half at the leader", () => {
    const plans = Plan.kinds.map((_, at) => Plan.make(100 + at))
    const faults = plans.flatMap(({ lanes }) => lanes.flat())
    expect(new Set(faults.map(({ kind }) => kind))).toEqual(new Set(Plan.kinds))
    const many = Array.from({ length: 200 }, (_, seed) => Plan.make(seed).lanes.flat()).flat()
    const leaderShare = many.filter(({ isOfLeader }) => isOfLeader).length / many.length
    expect(leaderShare).toBeGreaterThan(0.4)
    expect(leaderShare).toBeLessThan(0.6)
  })
})

describe("the plan of which fault to inject at which cutover step", () => {
  it("covers every pair of step and fault within 27 seeds, and each step and each fault within 9 seeds", () => {
    const { cellCount, faults, make } = CutoverPlan
    expect(cellCount).toBe(27)
    const plans = Array.from({ length: cellCount }, (_, at) => make(100 + at))
    expect(new Set(plans.map(({ fault, step }) => `${step} ${fault}`)).size).toBe(cellCount)
    const nine = Array.from({ length: 9 }, (_, at) => make(1 + at))
    expect(new Set(nine.map(({ step }) => step))).toEqual(new Set(Failpoint.steps))
    expect(new Set(nine.map(({ fault }) => fault))).toEqual(new Set(faults))
    expect(make(7)).toEqual(make(7))
  })
})

describe("the fault-injecting links between nodes", () => {
  /** Three fake proxies that remember the last link set for each origin. */
  const threeNodes = () => {
    const links = new PeerLinks.PeerLinks()
    const linksByNode = new Map<string, Map<string | undefined, Link.Link>>()
    for (const name of ["a", "b", "c"]) {
      const linksByOrigin = new Map<string | undefined, Link.Link>()
      linksByNode.set(name, linksByOrigin)
      links.add(name, { set: (link, origin) => void linksByOrigin.set(origin, link) })
    }
    return { links, linkAt: (node: string, origin: string) => linksByNode.get(node)?.get(origin) }
  }

  it("can drop one node's traffic in one direction, whichever side opened the connection", () => {
    const { linkAt, links } = threeNodes()
    links.begin({ pairs: PeerLinks.oneWay(["a"], ["b", "c"]), traffic: Link.drop })
    expect(linkAt("b", "a")).toEqual(Link.joined({ toTarget: Link.drop }))
    expect(linkAt("a", "b")).toEqual(Link.joined({ toClient: Link.drop }))
    expect(linkAt("c", "b")).toEqual(Link.joined())
  })

  it("apply the newer of two overlapping faults, and the older again when the newer ends", () => {
    const { linkAt, links } = threeNodes()
    const older = { pairs: PeerLinks.between(["a"], ["b"]), traffic: Link.hold }
    const newer = { pairs: PeerLinks.between(["a"], ["b", "c"]), traffic: Link.slow(1_000) }
    links.begin(older)
    links.begin(newer)
    expect(linkAt("a", "b")).toEqual(Link.blackHole(Link.slow(1_000)))
    links.end(newer)
    expect(linkAt("a", "b")).toEqual(Link.blackHole(Link.hold))
    expect(linkAt("a", "c")).toEqual(Link.joined())
    links.heal()
    expect(linkAt("b", "a")).toEqual(Link.joined())
  })
})

describe("the fault-injecting links between clients and nodes", () => {
  it("apply the newer of two overlapping faults on a node, and no fault once they are healed", () => {
    const links = new ClientLinks.ClientLinks()
    const linksByNode = new Map<string, Link.Link>()
    const add = (name: string) =>
      links.add(name, { set: (link) => void linksByNode.set(name, link) })
    add("a")
    const older = { nodeNames: ["a", "b"], link: Link.cut }
    const newer = { nodeNames: ["a"], link: Link.blackHole() }
    links.begin(older)
    add("b")
    add("c")
    links.begin(newer)
    const all = () => ["a", "b", "c"].map((name) => linksByNode.get(name))
    expect(all()).toEqual([Link.blackHole(), Link.cut, Link.joined()])
    links.end(newer)
    expect(all()).toEqual([Link.cut, Link.cut, Link.joined()])
    links.heal()
    expect(all()).toEqual([Link.joined(), Link.joined(), Link.joined()])
  })

  it("choose one of seven kinds of fault for any random number, and can choose each kind", () => {
    const links = Array.from({ length: 100 }, (_, at) => ClientLinks.linkOf(at / 100))
    expect(new Set(links).size).toBe(7)
    expect(links).not.toContain(undefined)
  })
})
