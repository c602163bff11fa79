/**
 * I11 is checked on every node at the end of a run (SPEC §19). The test plants a barrier that no other check
 * notices: it stays closed on a former leader, whose cutover appears to be still running.
 */
import { expect, it } from "vitest"
import type { Term } from "../../src/domain/Ids.ts"
import { Cutover } from "../../src/services/cutover/Cutover.ts"
import { QuiescenceBarrier } from "../../src/services/cutover/QuiescenceBarrier.ts"
import { RaftEngine } from "../../src/services/engine/RaftEngine.ts"
import { seen, swap } from "../support/SwappedLayers.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { swapped } from "./PlantedServices.ts"
import * as Program from "./Program.ts"
import { simulate } from "./Simulation.ts"

const shutBehindLeader = swapped(() => {
  const node: { engine?: RaftEngine["Service"]; isShut: boolean } = { isShut: false }
  return [
    seen(RaftEngine, (engine) => {
      node.engine = engine
    }),
    swap(QuiescenceBarrier, (barrier) => ({
      ...barrier,
      open: () => {
        node.isShut = node.engine?.status().role !== "Leader"
        if (!node.isShut) barrier.open()
      }
    })),
    swap(Cutover, (cutover) => ({
      ...cutover,
      state: () => (node.isShut ? { _tag: "Draining" as const, term: 1 as Term } : cutover.state())
    }))
  ]
})

// Most of these runs end before the 3 s after which the node's next turn would reveal the violation.
it("the simulator reports a quiescence barrier that stays closed on a former leader, even if the simulation ends soon afterwards", () => {
  const programs = [1, 2, 3, 4, 5, 6, 7, 8].map((seed) =>
    PlantedPrograms.markerIsTruncated(Program.drawn(seed, 3))
  )
  const violations = programs.map((program) => simulate(program, shutBehindLeader).violation)
  const barrierViolations = violations.filter((violation) => violation?.startsWith("I11"))
  expect(barrierViolations.length).toBeGreaterThanOrEqual(5)
  expect(violations.filter((violation) => !barrierViolations.includes(violation))).toEqual(
    Array(8 - barrierViolations.length).fill(undefined)
  )
})
