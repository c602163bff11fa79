/**
 * Stores the shard locks of an Effect cluster. At most one runner holds a shard at a time.
 *
 * Each lock is a key that is attached to a lease of the runner that holds the lock (SPEC §23). The key's
 * value is the lease id, so a restarted runner does not mistake its predecessor's locks for its own. The
 * key's revision is the fencing number, which is higher for each new holder.
 * Proof: `test/layers/library/effect-cluster/SealogRunnerStorage.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Limits from "../../../domain/Limits.ts"
import { LeaseFull, LeaseUnknown } from "../../../domain/store/lease/Errors.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import {
  attemptsMax,
  bytesOf,
  Contended,
  exists,
  failing,
  inLots,
  remove,
  repeated,
  textOf,
  valuesOf
} from "./Records.ts"
import * as RunnerLeases from "./RunnerLeases.ts"
import * as Writes from "./Writes.ts"

interface ShardLease extends RunnerLeases.Lease {
  shardCount: number
}

export const make = Effect.fnUntraced(function* (prefix: string) {
  const store = yield* KvStore
  const leases = yield* makeShardLeases
  const keyOf = (shardId: string) => bytesOf(`${prefix}shard/${shardId}`)

  /** Returns the shards that this runner holds under a live lease, and the shards that are free. */
  const readLocks = Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    const ownLeaseIds = new Set(leases.of(address).map(({ leaseId }) => leaseId as string))
    const sentAtMillis = leases.nowMillis()
    const values = yield* repeated(valuesOf(store, shardIds.map(keyOf)))
    const held = shardIds.filter((_, at) =>
      ownLeaseIds.has(values[at] ? textOf(values[at].value) : "")
    )
    leases.memoryOf(address).seen(held, sentAtMillis)
    return { held, free: shardIds.filter((_, at) => values[at] === undefined) }
  })

  /** Returns false, and removes nothing, if a lock has changed since it was read. */
  const tryBatch = Effect.fnUntraced(function* (address: string, keys: ReadonlyArray<Uint8Array>) {
    const locks = (yield* valuesOf(store, keys)).flatMap((entry, at) => {
      const holder = entry && textOf(entry.value)
      const lease = leases.of(address).find(({ leaseId }) => leaseId === holder)
      return lease === undefined ? [] : [{ entry, key: keys[at]!, lease }]
    })
    if (locks.length === 0) return true
    const { succeeded } = yield* store.txn({
      compares: locks.flatMap(({ entry, key }) => Writes.unchanged(key, entry)),
      onSuccess: locks.map(({ key }) => remove(key)),
      onFailure: []
    })
    if (succeeded) for (const { lease } of locks) lease.shardCount -= 1
    return succeeded
  })
  /** Removes the locks that this runner holds on these shards. */
  const release = Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    const memory = leases.memoryOf(address)
    for (const batch of inLots(shardIds)) {
      for (const shardId of batch) memory.givesUp(shardId)
      for (let attempt = 1; !(yield* tryBatch(address, batch.map(keyOf))); attempt++) {
        if (attempt === attemptsMax)
          return yield* new Contended({ what: `the shard locks of runner ${address}` })
      }
      // Forget the shards only after the release succeeds, so that a failed release is retried.
      for (const shardId of batch) memory.released(shardId)
    }
  })

  /**
   * Renews the leases, and releases every lock that the runner has not requested for a whole TTL. This frees
   * locks that the runner holds unknowingly, for example after a lost response. Such a lock would never
   * expire by itself, because the runner keeps renewing the same lease for its other locks.
   */
  const keepNamed = Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    yield* leases.keepAlive(address)
    const memory = leases.memoryOf(address)
    const now = leases.nowMillis()
    memory.named(shardIds, now)
    const staleShards = memory.notNamedSince(now - leases.ttlMillis)
    yield* release(address, staleShards)
  })

  /** Locks the free shards of a batch, and returns the shards that it locked. */
  const lockBatch = Effect.fnUntraced(function* (address: string, batch: ReadonlyArray<string>) {
    let candidates = batch
    for (let attempt = 0; attempt < attemptsMax && candidates.length > 0; attempt++) {
      const lease = yield* leases.withRoom(address, candidates.length)
      const value = bytesOf(lease.leaseId)
      const keys = candidates.map(keyOf)
      const transaction = store.txn({
        compares: keys.map((key) => exists(key, false)),
        onSuccess: keys.map((key) => ({ _tag: "Put", key, value, lease: lease.leaseId })),
        onFailure: []
      })
      const outcome = yield* Effect.catch(transaction, (failure) => {
        if (failure instanceof LeaseUnknown) leases.ended(address, lease)
        // The lease holds more locks than `shardCount` says. Mark the lease as full, so that the next attempt
        // uses another lease.
        else if (failure instanceof LeaseFull) lease.shardCount = Limits.leaseKeysMax
        else return Effect.fail(failure)
        return Effect.undefined
      })
      if (outcome === undefined) continue
      if (outcome.succeeded) {
        lease.shardCount += candidates.length
        return candidates
      }
      const locks = yield* valuesOf(store, keys, outcome.revision)
      candidates = candidates.filter((_, at) => locks[at] === undefined)
    }
    return []
  })

  return {
    acquire: (address: string, shardIds: ReadonlyArray<string>) =>
      failing(
        Effect.gen(function* () {
          yield* leases.revokeRetired
          // Complete the deferred releases first. Otherwise a deferred release could later remove a lock that
          // this call has reported as acquired.
          yield* release(address, [...leases.memoryOf(address).pendingReleases])
          yield* keepNamed(address, shardIds)
          const { free, held } = yield* readLocks(address, shardIds)
          const lockedShards = yield* Effect.forEach(inLots(free), (batch) =>
            lockBatch(address, batch)
          )
          return [...held, ...lockedShards.flat()]
        })
      ),
    refresh: (address: string, shardIds: ReadonlyArray<string>) =>
      // Effect calls `refresh` before each reply, so skip the read if the store has recently confirmed all of
      // these locks.
      failing(
        Effect.andThen(
          keepNamed(address, shardIds),
          Effect.suspend(() =>
            leases
              .memoryOf(address)
              .wereSeenSince(shardIds, leases.nowMillis() - leases.freshMillis)
              ? Effect.succeed([...shardIds])
              : Effect.map(readLocks(address, shardIds), ({ held }) => [...held])
          )
        )
      ),
    release: (address: string, shardId: string) => failing(release(address, [shardId])),
    /** Defers a release. The next `acquire` completes the release, unless the lock expires first. */
    releaseLater: (address: string, shardId: string) =>
      Effect.sync(() => {
        leases.memoryOf(address).pendingReleases.add(shardId)
      }),
    releaseAll: (address: string) => failing(leases.revoke(address))
  }
})

/** Tracks the leases that hold this program's shard locks. A lease holds at most `leaseKeysMax` locks. */
const makeShardLeases = Effect.gen(function* () {
  const { freshMillis, grant, nowMillis, renew, revoke, ttlMillis } = yield* RunnerLeases.make
  /** Leases that are no longer used or renewed, but might still hold locks. */
  const retired = new Set<ShardLease>()
  const byAddress = new Map<string, ReadonlyArray<ShardLease>>()
  const memories = new Map<string, ShardMemory>()
  const memoryOf = (address: string) => {
    const memory = memories.get(address) ?? new ShardMemory()
    memories.set(address, memory)
    return memory
  }
  const of = (address: string) => byAddress.get(address) ?? []
  const ended = (address: string, lease: ShardLease) => {
    const remainingLeases = of(address).filter((other) => other !== lease)
    memoryOf(address).lost()
    if (remainingLeases.length === 0) byAddress.delete(address)
    else byAddress.set(address, remainingLeases)
  }
  const revokeRetired = Effect.gen(function* () {
    for (const lease of retired) {
      yield* revoke(lease)
      retired.delete(lease)
    }
  })

  return {
    of,
    ended,
    memoryOf,
    nowMillis,
    ttlMillis,
    freshMillis,
    revokeRetired,
    keepAlive: Effect.fnUntraced(function* (address: string) {
      for (const lease of of(address)) if (!(yield* renew(lease))) ended(address, lease)
    }),
    withRoom: Effect.fnUntraced(function* (address: string, shardCount: number) {
      const hasRoom = (lease: ShardLease) => lease.shardCount + shardCount <= Limits.leaseKeysMax
      const leaseWithRoom = of(address).find(hasRoom)
      if (leaseWithRoom !== undefined) return leaseWithRoom
      const lease: ShardLease = { ...(yield* grant), shardCount: 0 }
      byAddress.set(address, [...of(address), lease])
      return lease
    }),
    /**
     * Frees all locks of a runner by revoking its leases. The runner stops using the leases first, because
     * the store might revoke a lease even if the call reports a failure.
     */
    revoke: Effect.fnUntraced(function* (address: string) {
      for (const lease of of(address)) {
        retired.add(lease)
        ended(address, lease)
      }
      yield* revokeRetired
    })
  }
})

/**
 * Keeps two timestamps for each shard of one runner: when the runner last requested the shard, and when the
 * store last confirmed the lock. The second timestamp is taken when the read of the lock is sent, not when
 * the response arrives.
 */
class ShardMemory {
  private readonly seenAt = new Map<string, number>()
  /**
   * The time at which the runner last requested each shard. A request counts even if its outcome is unknown.
   */
  private readonly namedAt = new Map<string, number>()
  /** Shards that Effect considers released, although the store has not yet confirmed the release. */
  readonly pendingReleases = new Set<string>()

  seen(shardIds: ReadonlyArray<string>, atMillis: number): void {
    for (const shardId of shardIds) this.seenAt.set(shardId, atMillis)
  }

  wereSeenSince(shardIds: ReadonlyArray<string>, millis: number): boolean {
    return shardIds.every((shardId) => (this.seenAt.get(shardId) ?? -Infinity) > millis)
  }

  named(shardIds: ReadonlyArray<string>, atMillis: number): void {
    for (const shardId of shardIds) this.namedAt.set(shardId, atMillis)
  }

  notNamedSince(millis: number): ReadonlyArray<string> {
    return [...this.namedAt].flatMap(([shardId, at]) => (at <= millis ? [shardId] : []))
  }

  /**
   * Call this when a release begins. The lock then no longer counts as confirmed, even if the release fails.
   */
  givesUp(shardId: string): void {
    this.seenAt.delete(shardId)
  }

  released(shardId: string): void {
    this.namedAt.delete(shardId)
    this.pendingReleases.delete(shardId)
  }

  /** Call this when one of the runner's leases has ended. */
  lost(): void {
    this.seenAt.clear()
  }
}
