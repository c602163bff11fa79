/**
 * A node must stop after a failed write (SPEC §8). The simulator detects a node that never reports having
 * stopped, even if no other invariant is violated.
 */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { swap } from "../support/SwappedLayers.ts"
import type * as Planted from "./Planted.ts"
import { swapped } from "./PlantedServices.ts"
import * as Program from "./Program.ts"
import { simulate } from "./Simulation.ts"

const neverStops = swapped(() => [
  swap(RaftEngine, (engine) => ({ ...engine, stopped: Effect.never }))
])

const kinds = ["logWriteError", "stateWriteError"] as const

/** Runs a program whose only fault is one failed write. */
function violationOf(kind: (typeof kinds)[number], planted?: Planted.Planted) {
  // A seed with a short simulation.
  const program = Program.drawn(5, 3)
  const faults = [{ atMillis: 300, fault: { kind, node: 3 } }]
  return simulate({ ...program, faults }, planted).violation
}

it.each(kinds)(
  "the simulator reports a node that does not halt after a failed disk write: %s",
  (kind) => {
    expect(violationOf(kind)).toBeUndefined()
    expect(violationOf(kind, neverStops)).toMatch(/^halt: n3 goes on/)
  }
)
