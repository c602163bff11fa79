/** SPEC §11: a round stops applying after one tick, but never in the middle of a change of the members. */
import { expect, it, onTestFinished, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import { Raft } from "../../../../src/domain/replication/raft/Raft.ts"
import { inState } from "../../../simulation/PlantedStores.ts"
import { elected, founders, until } from "../../../support/FrontedCluster.ts"

it.effect("no round ends on half of a founding, even if each entry takes two ticks to apply", () =>
  Effect.gen(function* () {
    const { apply } = Applier.prototype
    vi.spyOn(Applier.prototype, "apply").mockImplementation(function (this: Applier, entries) {
      return apply.call(this, entries, () => true)
    })
    const { mock } = vi.spyOn(Raft.prototype, "advance")
    onTestFinished(() => void vi.restoreAllMocks())
    const { stores } = inState(() => ({ room: Effect.sleep(200) }))
    yield* elected({ stores })
    const appliedCounts = () =>
      mock.calls.flatMap(([{ committedEntries }, count]) =>
        committedEntries[0]?.index === 1 ? count : []
      )
    yield* until(() => appliedCounts().length === founders.length)
    expect(Math.min(...appliedCounts())).toBeGreaterThanOrEqual(founders.length)
  })
)
