import { expect, it } from "vitest"
import { MemoryNetwork } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import { Sim } from "./Sim.ts"
import { SimulatedNetwork } from "./SimulatedNetwork.ts"

const makeNetwork = () => {
  const nameOf = new Map([1, 2, 3].map((id) => [id, `n${id}`]))
  const node = () => {
    throw new Error("no node is asked")
  }
  return new SimulatedNetwork(new MemoryNetwork(), { nameOf, node, sim: new Sim(1) })
}

it("in the simulated network, ending a partition that was already healed does not undo a newer partition", () => {
  const network = makeNetwork()
  const join = network.isolate(1)
  network.heal(["n3"])
  expect(network.reaches(1, 2)).toBe(true)
  join()
  expect(network.reaches(1, 3)).toBe(false)
  expect(network.reaches(2, 3)).toBe(false)
})
