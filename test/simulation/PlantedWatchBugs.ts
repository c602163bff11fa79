/** Test-only bugs in the mechanisms behind watches, leases and locks (SPEC §22, §23). */
import * as Effect from "effect/Effect"
import type { LeaseId, Revision } from "../../src/domain/Ids.ts"
import type { KnownLease } from "../../src/domain/lease/LeaseTable.ts"
import { LeaseTimes } from "../../src/domain/lease/LeaseTimes.ts"
import { ChangeFeed } from "../../src/domain/watch/ChangeFeed.ts"
import { WatcherIndex } from "../../src/domain/watch/WatcherIndex.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import { swap } from "../support/SwappedLayers.ts"
import { ttlMillis } from "./LeaseHolders.ts"
import * as Planted from "./Planted.ts"
import { type Method, patched, swapped } from "./PlantedServices.ts"
import { inState } from "./PlantedStores.ts"

type PlaceOf = (revision: Revision) => number
type Know = LeaseTimes["know"]

export const all: Readonly<Record<string, Planted.Bug>> = {
  /** A change does not wake the watchers that wait for it. */
  wakesNobody: { ...patched<Method>(WatcherIndex, "changed", () => () => {}), seed: 7 },
  /** A watch that resumes from a revision skips that revision. */
  beginsBehindRevision: {
    ...patched<PlaceOf & Method>(
      ChangeFeed,
      "placeOf",
      (original) =>
        function (this: ChangeFeed, revision: Revision) {
          return (original.call(this, revision) as number) + 1
        } as PlaceOf & Method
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
  /** A lock's queue is read from a node that may be behind. */
  readsLineStale: { ...Planted.none, isLineStale: true, seed: 14 }
}
