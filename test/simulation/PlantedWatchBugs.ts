/** Test-only bugs in the mechanisms behind watches, leases and locks (SPEC §22, §23). */
import * as Effect from "effect/Effect"
import type { LeaseId, Revision } from "../../src/domain/Ids.ts"
import { keyText } from "../../src/domain/storage/Changes.ts"
import type { KnownLease } from "../../src/domain/store/lease/LeaseTable.ts"
import { LeaseTimes } from "../../src/domain/store/lease/LeaseTimes.ts"
import type { KeyedValue } from "../../src/domain/store/machine/ValueStore.ts"
import { ChangeFeed } from "../../src/domain/store/watch/ChangeFeed.ts"
import { WatcherIndex } from "../../src/domain/store/watch/WatcherIndex.ts"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import { swap } from "../support/SwappedLayers.ts"
import { ttlMillis } from "./LeaseHolders.ts"
import * as Planted from "./Planted.ts"
import { calm, manyLockTurns } from "./PlantedPrograms.ts"
import { type Method, patched, swapped } from "./PlantedServices.ts"
import { inState } from "./PlantedStores.ts"

type Know = LeaseTimes["know"]

/** Makes a range show each key that this program has written and not yet deleted. */
const withOwnKeys = (store: KvStore["Service"]): KvStore["Service"] => {
  const ownEntries = new Map<string, KeyedValue>()
  return {
    ...store,
    put: (key, value, options) =>
      Effect.map(store.put(key, value, options), ({ revision }) => {
        ownEntries.set(keyText(key), { key, value, revision, createRevision: revision })
        return { revision }
      }),
    delete: (key) =>
      Effect.suspend(() => {
        ownEntries.delete(keyText(key))
        return store.delete(key)
      }),
    range: (options) =>
      Effect.map(store.range(options), (page) => {
        const others = page.entries.filter(({ key }) => !ownEntries.has(keyText(key)))
        return { ...page, entries: [...others, ...ownEntries.values()] }
      })
  }
}

export const all: Readonly<Record<string, Planted.Bug>> = {
  /** A change does not wake the watchers that wait for it. */
  wakesNobody: { ...patched<Method>(WatcherIndex, "changed", () => () => {}), seed: 7 },
  /** A change that the history does not record wakes no watcher, so the next change moves it past the gap. */
  sleepsThroughGap: {
    ...patched<Method>(ChangeFeed, "noteGap", () => () => {}),
    program: calm,
    seed: 13
  },
  /** A watch that resumes from a revision skips that revision. */
  beginsBehindRevision: {
    ...patched<ChangeFeed["from"] & Method>(
      ChangeFeed,
      "from",
      (original) =>
        function (this: ChangeFeed, revision: Revision) {
          return original.call(this, (revision + 1) as Revision)
        } as ChangeFeed["from"] & Method
    ),
    seed: 6
  },
  /** A node that installs a snapshot has no history from before it. */
  snapshotWithoutHistory: {
    ...inState((store) => ({
      snapshot: Effect.map(store.snapshot, ({ reader, rowCountOf, stored }) => ({
        stored,
        rowCountOf: (table) => (table === "history" ? 0 : rowCountOf(table)),
        reader: {
          ...reader,
          range: (table, range) => (table === "history" ? [] : reader.range(table, range))
        }
      }))
    })),
    seed: 35
  },
  /** A new leader treats every lease as expired. */
  newLeaderEndsLeases: {
    ...patched<Know & Method>(
      LeaseTimes,
      "know",
      (original) =>
        function (this: LeaseTimes, leases: ReadonlyArray<KnownLease>, readFromMillis: number) {
          const isNew = ({ leaseId }: KnownLease) => this.remainingMillis(leaseId) === undefined
          const expired = leases.filter(isNew).map((lease) => ({ ...lease, ttlMillis: 0 }))
          original.call(
            this,
            [...leases.filter((lease) => !isNew(lease)), ...expired],
            readFromMillis
          )
        } as Know & Method
    ),
    seed: 25
  },
  leasesNeverEnd: {
    ...patched<Method>(LeaseTimes, "over", () => (): ReadonlyArray<LeaseId> => []),
    seed: 35
  },
  /** A renewal is acknowledged but not recorded. */
  keepAliveForgotten: {
    ...swapped(() => [
      swap(Leases, (leases) => ({ ...leases, keepAlive: () => Effect.succeed({ ttlMillis }) }))
    ]),
    seed: 129
  },
  /** A waiter looks only at the keys ahead of it, and never misses its own. */
  waiterAssumesItsKey: { ...Planted.none, lockStore: withOwnKeys, program: manyLockTurns, seed: 3 },
  /** A program keeps passing a lock on without a read, although a release has found no key. */
  missingKeyIgnored: {
    ...Planted.none,
    lockStore: (store) => ({
      ...store,
      delete: (key) => Effect.map(store.delete(key), (answer) => ({ ...answer, deleted: true }))
    }),
    program: manyLockTurns,
    seed: 3
  }
}
