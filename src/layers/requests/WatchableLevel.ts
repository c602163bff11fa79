/**
 * Watching and leases need a level that an upgraded cluster has only once its upgrade is finished (SPEC §15).
 *
 * Whoever runs the cluster, or has a node in his program, brings it there by asking for them, as he does with
 * all that needs a level. A client does not: there is no way back. Proof:
 * `test/layers/requests/WatchableLevel.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Level from "../../domain/level/Level.ts"
import { UpgradeUnfinished } from "../../domain/watch/Errors.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import * as LevelRise from "../administration/LevelRise.ts"

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const raiseLevel = yield* LevelRise.make
  const unfinished = () => Effect.fail(new UpgradeUnfinished({}))
  const risen = Effect.catchTags(raiseLevel(Level.watchable), {
    CapabilityCheckFailed: unfinished,
    MembershipChangeInProgress: unfinished
  })
  return Effect.gen(function* () {
    if (applied.members.level >= Level.watchable) return
    if ((yield* RequestCaller)._tag === "Client") return yield* new UpgradeUnfinished({})
    yield* risen
  })
})
