/**
 * Ensures that the cluster's level supports watches and leases (SPEC §15). A cluster that was upgraded from
 * an earlier release may still be below that level.
 *
 * The leader's own raise needs every member. The call of an operator or an embedding program raises the level
 * only as far as it needs, which can succeed while a member is down. A client with an access file gets
 * `UpgradeUnfinished` instead, because each attempt holds the `AdminLock`.
 * Proof: `test/layers/store/WatchLevelGuard.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Level from "../../domain/membership/level/Level.ts"
import { UpgradeUnfinished } from "../../domain/store/watch/Errors.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RequestCaller } from "../../services/server/RequestCaller.ts"
import * as LevelUpgrade from "../membership/LevelUpgrade.ts"

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const raiseLevel = yield* LevelUpgrade.make
  const failUnfinished = () => Effect.fail(new UpgradeUnfinished({}))
  const raise = Effect.catchTags(raiseLevel(Level.watchesAndLeases), {
    CapabilityCheckFailed: failUnfinished,
    MembershipChangeInProgress: failUnfinished
  })
  return Effect.gen(function* () {
    if (applied.members.level >= Level.watchesAndLeases) return
    if ((yield* RequestCaller)._tag === "Client") return yield* new UpgradeUnfinished({})
    yield* raise
  })
})
