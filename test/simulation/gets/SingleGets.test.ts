/** SPEC §9, I10: a get on the short way is as linearizable as any other get. */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { swap } from "../../support/SwappedLayers.ts"
import { swapped } from "../PlantedServices.ts"
import { simulate } from "./SingleGets.ts"

const seeds = [1, 2, 3, 4, 5]

it.each(seeds)(
  "no single get is stale while members are cut off, paused and crashed, and many gets take the short way (seed %i)",
  (seed) => {
    const { getCount, leaderCount, shortGetCount, violation } = simulate(seed)
    expect(violation).toBeUndefined()
    expect(leaderCount).toBeGreaterThan(1)
    expect(shortGetCount).toBeGreaterThan(getCount / 4)
  }
)

it("the simulator reports a stale get if only the short way skips the leader's confirmation", () => {
  // Only the batches of the short way run without a caller's rights.
  const unconfirmed = swap(KvStore, (store) => ({
    ...store,
    together: {
      ...store.together!,
      getAll: (keys, options) =>
        Effect.flatMap(RequestCaller, ({ _tag }) =>
          store.together!.getAll(keys, _tag === "Stranger" ? { ...options, stale: true } : options)
        )
    }
  }))
  const bug = swapped(() => [unconfirmed])
  for (const seed of seeds) expect(simulate(seed, bug).violation, `${seed}`).toMatch(/^I10: /)
})
