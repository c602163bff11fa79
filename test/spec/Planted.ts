/** The places at which a test can plant a bug in a `CoreNode`. */
import * as Effect from "effect/Effect"
import * as Machine from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { PlantedBug } from "../../src/domain/replication/raft/PlantedBug.ts"
import * as QuiescenceBarrierLive from "../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import { Driver } from "../../src/layers/replication/engine/Driver.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"

export interface Planted {
  readonly raftBug: PlantedBug | undefined
  readonly makeBarrier: () => QuiescenceBarrier["Service"]
  readonly makeDriver: (parts: ConstructorParameters<typeof Driver>[0]) => Driver
  readonly transition: typeof Machine.transition
  /** Returns whether to set the wrap flag after an applied marker, an installed snapshot, or a start. */
  readonly setsFlag: (
    node: { readonly leads: boolean },
    cause: "markerApplied" | "snapshotInstalled" | "startUp"
  ) => boolean
}

/** No bug is planted. */
export const sound: Planted = {
  raftBug: undefined,
  makeBarrier: () =>
    Effect.runSync(QuiescenceBarrier.pipe(Effect.provide(QuiescenceBarrierLive.layer))),
  makeDriver: (parts) => new Driver(parts),
  transition: Machine.transition,
  setsFlag: () => true
}
