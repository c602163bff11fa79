import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { expect, it } from "vitest"
import { MembershipFaults } from "./MembershipFaults.ts"

/** The leader has not applied any proposal yet. The run is over once a fault has made its first call. */
const makeWorld = (voters) => {
  const byId = new Map(voters.map((id) => [id, { id, nodeName: `n${id}` }]))
  const world = {
    proposed: [],
    isOver: false,
    watch: {},
    cluster: {
      readyLeader: () => "n1",
      applier: () => ({ members: { byId, configuration: { voters } } }),
      engine: () => ({ changeMembership: ({ steps }) => steps })
    },
    call: (_, steps) =>
      Effect.sync(() => {
        world.proposed.push(...steps.map(({ member }) => member))
        world.isOver = true
        return Exit.void
      })
  }
  return world
}

it.each([
  { voters: [1, 2, 3], proposed: [] },
  { voters: [1, 2, 3, 4], proposed: [2, 2] },
  { voters: [1, 2, 3, 4, 5], proposed: [2, 3, 2] }
])(
  "the simulator keeps three of the voters $voters when removals overlap, and still repeats a removal",
  async ({ proposed, voters }) => {
    const world = makeWorld(voters)
    const faults = new MembershipFaults(world)
    for (const name of ["n2", "n3", "n4", "n2"]) {
      world.isOver = false
      await Effect.runPromise(faults.removes(name, () => {}))
    }
    expect(world.proposed).toEqual(proposed)
  }
)
