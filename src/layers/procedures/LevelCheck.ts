/**
 * Raises a store to the newest level, for a procedure that needs it (SPEC §15).
 *
 * The raise closes the way back to the previous release, so no store takes it by itself.
 * Proof: `test/layers/procedures/LevelCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import * as Formats from "../../domain/encryption/capability/Formats.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import type { NodeStatus } from "../../domain/server/api/AdminApi.ts"
import { afterKeyChanges, allStatuses, type Client, untilKnown } from "./ProcedureClient.ts"

const supportOf = ({ newestLevel = Level.automatic }: NodeStatus): number => newestLevel

/**
 * Fails if a member runs an earlier release, which does not even know the request for the raise. Otherwise
 * returns the warning before the raise, if that is due. The leader names a silent member when it raises.
 */
export const check = Effect.fnUntraced(function* (client: Client) {
  const own = yield* untilKnown(client, client.call("AdminStatus"))
  if (own.level >= Level.newest) return []
  // An earlier release drops what the others say about their support.
  const statuses =
    supportOf(own) < Level.newest ? [own] : yield* untilKnown(client, allStatuses(client))
  const { name: format } = Formats.ofLevel(Level.newest)[0]!
  const nodes = statuses
    .filter((status) => supportOf(status) < Level.newest)
    .map((status) => ({
      nodeName: status.nodeName,
      reason: {
        _tag: "FormatTooOld",
        format,
        needed: Level.newest,
        understood: supportOf(status)
      } as const
    }))
  if (nodes.length > 0) return yield* new CapabilityCheckFailed({ nodes, level: own.level })
  const others =
    own.isInDatabase === true ? ", and its other processes on this database are locked out" : ""
  return [
    `this raises the store to level ${Level.newest}. Afterwards, release 2.0.0 cannot open the store or its new backups${others}`
  ]
})

/** Run {@link check} first. */
export const raise = Effect.fnUntraced(function* (client: Client) {
  if ((yield* untilKnown(client, client.call("AdminStatus"))).level >= Level.newest) return
  const { level } = yield* afterKeyChanges(client, client.call("UpgradeToNewest"))
  if (level < Level.newest) return yield* new CapabilityCheckFailed({ nodes: [], level })
})
