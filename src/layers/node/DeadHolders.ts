/**
 * Ends the locks that earlier runs of a program have left in its single node (SPEC §23). A lease counts down
 * only while a leader runs, so short runs would never outlast such a lock.
 *
 * The ids of the program's leases for locks begin with a hash of the directory's incarnation. Such a lease is
 * renewed only through the run that granted it, and the directory's lock proves that this run has ended.
 * Proof: `test/layers/node/DeadHolders.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { LeaseId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Owner from "../../domain/membership/grants/Owner.ts"
import * as Membership from "../../domain/replication/raft/Membership.ts"
import * as LeaseTable from "../../domain/store/lease/LeaseTable.ts"
import { Boot } from "../../services/node/Boot.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Leases } from "../../services/store/Leases.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

/** The longest delay of a start. A lease that is not revoked by then is left to its expiry. */
const revokeMillisMax = 2_000

class DeadHolders extends Context.Service<
  DeadHolders,
  {
    readonly ownIdPrefix: string
    /** Reads this node's own state. Call it before the program can take a lock. */
    readonly leaseIds: () => ReadonlyArray<LeaseId>
  }
>()("sealog/DeadHolders") {}

/** Belongs below the node's front, where the stores are in reach. Only `end` uses its service. */
export const layer: Layer.Layer<never, never, Boot | DamageMark | RaftEngine | StateStore> =
  Layer.effect(
    DeadHolders,
    Effect.gen(function* () {
      const { groupId, incarnation } = yield* Boot
      const engine = yield* RaftEngine
      const { unlessDamaged } = yield* DamageMark
      const { reader } = yield* StateStore
      const ownIdPrefix = Owner.ofDirectory(incarnation)
      const leaseIds = () => {
        const { id, membership } = engine.status()
        // With peers, the directory could be the copy of a member that still runs.
        if (!Membership.isAlone(membership, id) || engine.intake()._tag === "Shut") return []
        const page = Owner.idsOf<LeaseId>(ownIdPrefix, Limits.leasesMax)
        const leases = unlessDamaged(() => LeaseTable.list(reader, groupId, page)) ?? []
        return leases.map(({ leaseId }) => leaseId)
      }
      return { leaseIds, ownIdPrefix }
    })
  )

/** Wraps an assembled node whose log no other process can hold. A node without leases stays as it is. */
export const end = <A, E, R>(node: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.flatMap(node, (services) => {
    const holders = Context.getOrUndefined(services, DeadHolders)
    const leases = Context.getOrUndefined(services, Leases)
    if (holders === undefined || leases === undefined) return Layer.succeedContext(services)
    const { leaseIds, ownIdPrefix } = holders
    const revoke = (leaseId: LeaseId) => Effect.ignore(leases.revoke(leaseId))
    return Effect.forEach(leaseIds(), revoke, { concurrency: 16, discard: true }).pipe(
      (revocations) => RunningClock.timeoutOption(revocations, revokeMillisMax),
      Effect.as(Context.add(services, Leases, { ...leases, ownIdPrefix })),
      Layer.effectContext
    )
  })
