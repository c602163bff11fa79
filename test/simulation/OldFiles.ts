/** Makes the file of a replaced state stay on a simulated disk for a while, as it does under LMDB. */
import * as Effect from "effect/Effect"
import { LeftoverFiles } from "../../src/services/storage/LeftoverFiles.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { type Swap, swap } from "../support/SwappedLayers.ts"
import type { Sim } from "./Sim.ts"
import type { SimulatedDisk } from "./SimulatedDisk.ts"

const removalMillisMax = 600

export const swaps = (disk: SimulatedDisk, sim: Sim): ReadonlyArray<Swap> => [
  swap(StateStore, (store) => {
    // A node removes the old files when it starts.
    disk.oldStates.clear()
    const keepOld = Effect.sync(() => {
      const old = disk.state
      disk.oldStates.add(old)
      sim.after(sim.numbers.below(removalMillisMax), () => disk.oldStates.delete(old))
    })
    return StateStore.of({
      ...store,
      install: (staging, decide) => store.install(staging, Effect.tap(decide, keepOld)),
      removeOld: Effect.gen(function* () {
        yield* store.removeOld
        while (disk.oldStates.size > 0) yield* Effect.sleep(50)
      })
    })
  }),
  swap(LeftoverFiles, (remains) => ({
    ...remains,
    read: Effect.map(remains.read, (others) => [
      ...others,
      ...[...disk.oldStates].map(() => ({ path: "state/old", kind: "otherState" }) as const)
    ])
  }))
]
