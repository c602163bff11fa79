/**
 * Manages the leases of the runners in this process. A lease lasts for `shardLockExpiration`. A lease is
 * renewed only when its runner calls the storage. So a hung runner loses its leases, just like a crashed
 * runner.
 *
 * Proof: `test/layers/library/effect-cluster/RunnerTable.test.ts`.
 */
import { ShardingConfig } from "effect/cluster/ShardingConfig"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import type { LeaseId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { Leases } from "../../../services/store/Leases.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as HeldLease from "../locks/HeldLease.ts"

export interface Lease {
  readonly leaseId: LeaseId
  /** The time at which the last successful grant or renewal was sent. */
  renewedAtMillis: number
}

/**
 * A lease is renewed at most this many times per TTL. Effect refreshes a runner's shard locks before every
 * reply, and renewing the lease that often would be wasteful.
 */
const renewalsPerLife = 6

export const make = Effect.gen(function* () {
  const leases = yield* Leases
  const { shardLockExpiration } = yield* ShardingConfig
  const nowMillis = yield* MonotonicClock.now
  const ttlMillis = Math.max(
    Limits.leaseMillisMin,
    Math.ceil(Duration.toMillis(Duration.fromInputUnsafe(shardLockExpiration)))
  )
  const freshMillis = ttlMillis / renewalsPerLife
  return {
    nowMillis,
    ttlMillis,
    freshMillis,
    grant: Effect.gen(function* () {
      const renewedAtMillis = nowMillis()
      const { leaseId } = yield* leases.grant({ leaseId: HeldLease.drawId(), ttlMillis })
      return { leaseId, renewedAtMillis }
    }),
    /** Returns false if the lease has ended. */
    renew: Effect.fnUntraced(
      function* (lease: Lease) {
        const sentAtMillis = nowMillis()
        if (sentAtMillis - lease.renewedAtMillis < freshMillis) return true
        yield* leases.keepAlive(lease.leaseId)
        lease.renewedAtMillis = sentAtMillis
        return true
      },
      Effect.catchTag("LeaseUnknown", () => Effect.succeed(false))
    ),
    revoke: ({ leaseId }: Lease) => leases.revoke(leaseId)
  }
})
