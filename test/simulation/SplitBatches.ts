/**
 * The simulated clients rarely need several entries at once. So one seed in three gives every request its own
 * entry, as large answers would, and sync groups of several entries meet the faults and the cutover
 * (SPEC §9).
 */
import {
  GroupCommit,
  type GroupCommitLimits
} from "../../src/domain/replication/engine/GroupCommit.ts"
import { patched } from "./PlantedServices.ts"

const withoutRoom = patched<(this: { limits: GroupCommitLimits }) => unknown>(
  GroupCommit,
  "takeSyncGroup",
  (takeSyncGroup) =>
    function () {
      this.limits = { ...this.limits, batchAnswerBytesMax: -1 }
      return takeSyncGroup.call(this)
    }
)

export const during = <A>(seed: number, run: () => A): A =>
  seed % 3 === 0 ? withoutRoom.during(run) : run()
