/** A fault that is aimed at a cutover step strikes at that step, even where chance alone rarely would. */
import { expect, it } from "vitest"
import { cellOf } from "./Nemesis.ts"
import * as Program from "./Program.ts"
import { simulate } from "./Simulation.ts"

const drawnPrograms = Array.from({ length: 100 }, (_, at) => Program.drawn(at + 1, 3))

/** Returns whether more than `share` of the programs reach `what`. Stops as soon as enough have. */
function isReached(
  programs: ReadonlyArray<Program.Program>,
  { share, what }: { readonly share: number; readonly what: string }
): boolean {
  const enough = Math.floor(programs.length * share) + 1
  let count = 0
  return programs.some((program) => {
    if (simulate(program).reached.has(what)) count += 1
    return count === enough
  })
}

it("the simulator injects a planned rollback of a node's local epochs during the cutover's capability check in most runs", () => {
  const programs = drawnPrograms.slice(0, 15).map((program) => {
    const fault = { kind: "oldEpochs", node: 0, millis: 300, back: 1 } as const
    return { ...program, faults: [{ atMillis: 0, step: "gate", fault }] } as const
  })
  expect(isReached(programs, { share: 1 / 2, what: cellOf("gate", "oldEpochs") })).toBe(true)
})

it("the simulator reaches the moment when only a minority has the cutover marker in over a quarter of the runs that plan a fault there and have spare nodes", () => {
  const aims = ({ step }: Program.TimedFault) => step === "onMinority"
  const programs = drawnPrograms.filter(({ faults, spares }) => spares > 0 && faults.some(aims))
  expect(programs.length).toBeGreaterThan(5)
  expect(isReached(programs, { share: 1 / 4, what: "step onMinority" })).toBe(true)
})
