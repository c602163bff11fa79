/** Bugs in what watchers, leases and locks rely on, that only a test assembly can have (SPEC §22, §23). */
import * as Effect from "effect/Effect"
import type { LeaseId, Revision } from "../../src/domain/Ids.ts"
import type { KnownLease } from "../../src/domain/lease/LeaseTable.ts"
import { LeaseTimes } from "../../src/domain/lease/LeaseTimes.ts"
import { ChangeFeed } from "../../src/domain/watch/ChangeFeed.ts"
import { Interests } from "../../src/domain/watch/Interests.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import { swap } from "../support/SwappedLayers.ts"
import { ttlMillis } from "./LeaseHolders.ts"
import * as Planted from "./Planted.ts"
import { type Method, patched, swapped } from "./PlantedServices.ts"
import { inState } from "./PlantedStores.ts"

type PlaceOf = (revision: Revision) => number
type Know = (leases: ReadonlyArray<KnownLease>) => void

export const all: Readonly<Record<string, Planted.Planted>> = {
  /** Whoever waits for a change is not told that it came. */
  wakesNobody: patched<Method>(Interests, "changed", () => () => {}),
  /** Whoever goes on from a revision misses it. */
  beginsBehindRevision: patched<PlaceOf & Method>(
    ChangeFeed,
    "placeOf",
    (original) =>
      function (this: ChangeFeed, revision: Revision) {
        return (original.call(this, revision) as number) + 1
      } as PlaceOf & Method
  ),
  /** Who gets a snapshot has no changes from before. */
  snapshotWithoutHistory: inState((store) => ({
    snapshot: Effect.map(store.snapshot, ({ reader }) => ({
      reader: {
        ...reader,
        range: (table, range) => (table === "history" ? [] : reader.range(table, range))
      }
    }))
  })),
  /** A new leader takes the time of every lease for over. */
  newLeaderEndsLeases: patched<Know & Method>(
    LeaseTimes,
    "know",
    (original) =>
      function (this: LeaseTimes, leases: ReadonlyArray<KnownLease>) {
        const isNew = ({ leaseId }: KnownLease) => this.remainingMillis(leaseId) === undefined
        const begun = leases.filter(isNew).map((lease) => ({ ...lease, ttlMillis: 0 }))
        original.call(this, [...leases.filter((lease) => !isNew(lease)), ...begun])
      } as Know & Method
  ),
  leasesNeverEnd: patched<Method>(LeaseTimes, "over", () => (): ReadonlyArray<LeaseId> => []),
  /** A holder is told that its lease was kept alive, and nobody has noted it. */
  keepAliveForgotten: swapped(() => [
    swap(Leases, (leases) => ({ ...leases, keepAlive: () => Effect.succeed({ ttlMillis }) }))
  ]),
  /** Who stands before somebody in the line for a lock is read at a node that may be behind. */
  readsLineStale: { ...Planted.none, isLineStale: true }
}
