/** SPEC §22: a lock's waiter needs no history, and still loses no wake-up. */
import { describe, expect, it } from "vitest"
import { ChangeFeed } from "../../../src/domain/store/watch/ChangeFeed.ts"
import type { FedChanges } from "../../../src/domain/store/watch/FedChanges.ts"
import { WatcherIndex } from "../../../src/domain/store/watch/WatcherIndex.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { swap } from "../../support/SwappedLayers.ts"
import type { Planted } from "../Planted.ts"
import { type Method, patched, swapped } from "../PlantedServices.ts"
import { cuts, ends, type Round, simulate } from "./KeyWaits.ts"

const seeds = [1, 2, 3]

describe.for(ends)("every waiter wakes after the %s of its key, and none before", (end) => {
  it.for(cuts)("with a follower that is cut off: %s", (cut) => {
    for (const seed of seeds) {
      const { reached, violation } = simulate(seed, { cut, end })
      expect(violation, `seed ${seed}`).toBeUndefined()
      if (cut !== "never") expect(reached.has("snapshotInstalled"), `seed ${seed}`).toBe(true)
    }
  })
})

const beginsAtWait = swapped(() => [
  swap(Watch, (watch) => ({
    ...watch,
    changes: (options) => watch.changes({ ...options, from: undefined })
  }))
])

const needsHistory = patched<Method>(ChangeFeed, "hasKeyWaits", () => () => false)

const notesFirstKey = patched<(changes: FedChanges) => unknown>(
  ChangeFeed,
  "noteKeys",
  (original) =>
    function (this: ChangeFeed, changes) {
      return original.call(this, { ...changes, rows: changes.rows.slice(0, 1) })
    }
)

const sleepsThroughSnapshot = patched<Method>(
  ChangeFeed,
  "restart",
  (original) =>
    function (this: { keyWaits: WatcherIndex }, ...parts) {
      const { keyWaits } = this
      this.keyWaits = new WatcherIndex()
      original.apply(this, [...parts])
      this.keyWaits = keyWaits
    }
)

const bugs: ReadonlyArray<readonly [string, Planted, Round]> = [
  ["a change between the read and the wait", beginsAtWait, { end: "revocation", cut: "never" }],
  ["the end of a lease", needsHistory, { end: "expiry", cut: "never" }],
  ["the later keys of a range delete", notesFirstKey, { end: "range delete", cut: "never" }],
  ["a snapshot", sleepsThroughSnapshot, { end: "revocation", cut: "before the end" }]
]

it.for(bugs)("the simulator reports a planted bug that overlooks %s", ([, bug, round]) => {
  for (const seed of seeds)
    expect(simulate(seed, round, bug).violation, `seed ${seed}`).toMatch(/^lock: .* sleeps/)
})
