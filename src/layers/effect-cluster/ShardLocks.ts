/**
 * The shards that the runners of an Effect cluster have locked.
 *
 * Each is a key under a lease of its runner (SPEC §23), and names that lease: so a runner that was started
 * again does not take itself for the one before. The revision of the key is the fencing number of its holder.
 * What must never happen: a shard that two runners are told to hold. Proof:
 * `test/layers/effect-cluster/SealogRunnerStorage.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Limits from "../../domain/Limits.ts"
import { LeaseFull, LeaseUnknown } from "../../domain/lease/Errors.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import {
  attemptsMax,
  bytesOf,
  Contended,
  exists,
  failing,
  inLots,
  makeValuesOf,
  remove,
  repeated,
  textOf
} from "./Records.ts"
import * as RunnerLeases from "./RunnerLeases.ts"
import { ShardMemory } from "./ShardMemory.ts"
import * as Writes from "./Writes.ts"

interface ShardLease extends RunnerLeases.Lease {
  shardCount: number
}

export const make = Effect.fnUntraced(function* (prefix: string) {
  const leases = yield* makeShardLeases
  const keyOf = (shardId: string) => bytesOf(`${prefix}shard/${shardId}`)

  const valuesOf = yield* makeValuesOf
  /** Those of them that are locked under a living lease of this runner, and those that nobody has. */
  const lookAt = Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    const own = new Set(leases.of(address).map(({ leaseId }) => leaseId as string))
    const askedAt = leases.nowMillis()
    const values = yield* repeated(valuesOf(shardIds.map(keyOf)))
    const held = shardIds.filter((_, at) => own.has(values[at] ? textOf(values[at].value) : ""))
    leases.memoryOf(address).seen(held, askedAt)
    return { held, free: shardIds.filter((_, at) => values[at] === undefined) }
  })
  const release = yield* makeRelease(leases, keyOf)
  /**
   * Its lease lives on with the others. So a shard that it does not name for as long as it may be silent goes
   * by itself: it may have got that one without being told.
   */
  const keepNamed = Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    yield* leases.keepAlive(address)
    const memory = leases.memoryOf(address)
    const now = leases.nowMillis()
    memory.named(shardIds, now)
    const forgotten = memory.notNamedSince(now - leases.ttlMillis)
    yield* release(address, forgotten)
  })

  const lockLot = yield* makeLocking(leases, keyOf)

  return {
    acquire: (address: string, shardIds: ReadonlyArray<string>) =>
      failing(
        Effect.gen(function* () {
          yield* leases.revokeRetired
          // A delayed release must not remove a lock after this call has returned it.
          yield* release(address, [...leases.memoryOf(address).pendingReleases])
          yield* keepNamed(address, shardIds)
          const { free, held } = yield* lookAt(address, shardIds)
          const locked = yield* Effect.forEach(inLots(free), (lot) => lockLot(address, lot))
          return [...held, ...locked.flat()]
        })
      ),
    refresh: (address: string, shardIds: ReadonlyArray<string>) =>
      // Before each reply it is asked once more, which needs no other node while the lease was just kept.
      failing(
        Effect.andThen(
          keepNamed(address, shardIds),
          Effect.suspend(() =>
            leases
              .memoryOf(address)
              .wereSeenSince(shardIds, leases.nowMillis() - leases.freshMillis)
              ? Effect.succeed([...shardIds])
              : Effect.map(lookAt(address, shardIds), ({ held }) => [...held])
          )
        )
      ),
    release: (address: string, shardId: string) => failing(release(address, [shardId])),
    /** Leaves an unfinished release to the next `acquire`, or to the expiry of the lock. */
    releaseLater: (address: string, shardId: string) =>
      Effect.sync(() => {
        leases.memoryOf(address).pendingReleases.add(shardId)
      }),
    releaseAll: (address: string) => failing(leases.revoke(address))
  }
})

/** Removes the locks that this runner holds on these shards. */
const makeRelease = Effect.fnUntraced(function* (
  leases: Effect.Success<typeof makeShardLeases>,
  keyOf: (shardId: string) => Uint8Array
) {
  const store = yield* KvStore
  const valuesOf = yield* makeValuesOf
  /** Returns false, and removes nothing, if a lock has changed since it was read. */
  const tryLot = Effect.fnUntraced(function* (address: string, keys: ReadonlyArray<Uint8Array>) {
    const locks = (yield* valuesOf(keys)).flatMap((entry, at) => {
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
  return Effect.fnUntraced(function* (address: string, shardIds: ReadonlyArray<string>) {
    const memory = leases.memoryOf(address)
    for (const lot of inLots(shardIds)) {
      for (const shardId of lot) memory.givesUp(shardId)
      for (let attempt = 1; !(yield* tryLot(address, lot.map(keyOf))); attempt++) {
        if (attempt === attemptsMax) return yield* new Contended({ what: `a shard of ${address}` })
      }
      // This comes last, so that a failed release is tried again.
      for (const shardId of lot) memory.released(shardId)
    }
  })
})

/** Locks as many of a lot as are free. */
const makeLocking = Effect.fnUntraced(function* (
  leases: Effect.Success<typeof makeShardLeases>,
  keyOf: (shardId: string) => Uint8Array
) {
  const store = yield* KvStore
  return Effect.fnUntraced(function* (address: string, lot: ReadonlyArray<string>) {
    let wanted = lot
    for (let attempt = 0; attempt < attemptsMax && wanted.length > 0; attempt++) {
      const lease = yield* leases.withRoom(address, wanted.length)
      const value = bytesOf(lease.leaseId)
      const keys = wanted.map(keyOf)
      const locking = store.txn({
        compares: keys.map((key) => exists(key, false)),
        onSuccess: keys.map((key) => ({ _tag: "Put", key, value, lease: lease.leaseId })),
        onFailure: keys.map((key) => ({ _tag: "Get", key }))
      })
      const done = yield* Effect.catch(locking, (failure) => {
        if (failure instanceof LeaseUnknown) leases.ended(address, lease)
        // It has some that nobody here knows of.
        else if (failure instanceof LeaseFull) lease.shardCount = Limits.leaseKeysMax
        else return Effect.fail(failure)
        return Effect.undefined
      })
      if (done === undefined) continue
      if (done.succeeded) {
        lease.shardCount += wanted.length
        return wanted
      }
      const { results } = done
      wanted = wanted.filter((_, at) => results[at]?._tag === "NotFound")
    }
    return []
  })
})

/** The leases under which the runners of this program have locked shards; each has room for so many. */
const makeShardLeases = Effect.gen(function* () {
  const { freshMillis, grant, nowMillis, renew, revoke, ttlMillis } = yield* RunnerLeases.make
  /** Leases that are no longer used or renewed, and that may still hold locks. */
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
    const left = of(address).filter((other) => other !== lease)
    memoryOf(address).lost()
    if (left.length === 0) byAddress.delete(address)
    else byAddress.set(address, left)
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
      const isFree = (lease: ShardLease) => lease.shardCount + shardCount <= Limits.leaseKeysMax
      const free = of(address).find(isFree)
      if (free !== undefined) return free
      const lease: ShardLease = { ...(yield* grant), shardCount: 0 }
      byAddress.set(address, [...of(address), lease])
      return lease
    }),
    /** Frees all locks of a runner. Retires its leases first: a failed revocation may still be applied. */
    revoke: Effect.fnUntraced(function* (address: string) {
      for (const lease of of(address)) {
        retired.add(lease)
        ended(address, lease)
      }
      yield* revokeRetired
    })
  }
})
