/** SPEC §23: a key is removed with its own lease and with no other. The model is a map. */

import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type { LeaseId, LogIndex, Pin, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as Owner from "../../../../src/domain/membership/grants/Owner.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as StoreChanges from "../../../../src/domain/replication/apply/StoreChanges.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import type { LeaseCommand } from "../../../../src/domain/store/lease/LeaseCommand.ts"
import * as LeaseTable from "../../../../src/domain/store/lease/LeaseTable.ts"
import { ChangeFeed } from "../../../../src/domain/store/watch/ChangeFeed.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { allKeys, clusterId, groupId, stateOnDisk, text } from "../../replication/apply/Replica.ts"

const idOf = (value: number) => value.toString(16).padStart(32, "0") as LeaseId

function leasedStore() {
  const { contents, store } = stateOnDisk()
  const state = ReplicatedState.initial({ groupId, clusterId })
  const feed = new ChangeFeed(1 as Revision)
  const parts = { groupId, keys: allKeys, counters: new Counters(), feed, state }
  return {
    keys: () => contents().kv.map(({ key }) => Awkward.textOf(key)),
    leaseRows: () => contents().leases.length,
    revision: () => state.applied.revision,
    apply: (command: LeaseCommand) =>
      store.transact((transaction) =>
        StoreChanges.apply({ ...parts, transaction }, command, 1 as LogIndex)
      ),
    request: (command: Command.Command) =>
      store.transact((transaction) => {
        const result = StoreChanges.change({ ...parts, transaction }, (values) =>
          KvMachine.apply(Command.encode(command), values)
        )
        return Result.getOrThrow(KvResult.decode(result))
      }),
    ownedBy: (pin: Pin) => LeaseTable.ownedBy(store.reader, groupId, pin),
    shorten: (pin: Pin, ttlMillis: number) =>
      store.transact((transaction) => {
        LeaseTable.shorten(transaction, groupId, { pin, ttlMillis })
      }),
    list: () => LeaseTable.list(store.reader, groupId, { after: undefined, limit: 100 })
  }
}

const put = (key: string, lease?: LeaseId): Command.Put => ({
  ...{ _tag: "Put", key: Awkward.bytesOf(key), value: text("v") },
  ...(lease === undefined ? {} : { lease })
})

describe("the lease table (SPEC §23)", () => {
  it("deletes exactly the keys that are still attached to a lease when the lease ends, all in one revision", () => {
    const numbers = seededNumbers(53)
    const keys = Awkward.keys(numbers, 30)
    const store = leasedStore()
    const leases = new Set<LeaseId>()
    const model = new Map<string, LeaseId | undefined>()
    const outcomeCounts = { ended: 0, unknown: 0, removed: 0 }
    for (let round = 0; round < 4_000; round++) {
      const lease = idOf(1 + numbers.below(8))
      const key = Awkward.pick(numbers, keys)
      const chance = numbers.below(20)
      if (chance === 0) {
        store.apply({ _tag: "GrantLease", leaseId: lease, ttlMillis: 1_000 })
        leases.add(lease)
      } else if (chance === 1) {
        const before = store.revision()
        const outcome = store.apply({ _tag: "EndLeases", leaseIds: [lease] })
        const leaseKeys = [...model].filter(([, of]) => of === lease).map(([each]) => each)
        expect(outcome).toEqual({ _tag: "LeasesEnded", count: leases.delete(lease) ? 1 : 0 })
        expect(store.revision() - before, "one revision for all of them").toBe(
          leaseKeys.length > 0 ? 1 : 0
        )
        for (const each of leaseKeys) model.delete(each)
        outcomeCounts.ended += 1
        outcomeCounts.removed += leaseKeys.length
      } else if (chance < 5) {
        store.request({ _tag: "Delete", key: Awkward.bytesOf(key) })
        model.delete(key)
      } else {
        const attachedLease = numbers.below(3) === 0 ? undefined : lease
        const result = store.request(put(key, attachedLease))
        if (attachedLease !== undefined && !leases.has(attachedLease)) {
          expect(result).toEqual({ _tag: "LeaseUnknown", leaseId: attachedLease })
          outcomeCounts.unknown += 1
        } else model.set(key, attachedLease)
      }
      expect(store.keys()).toEqual([...model.keys()].toSorted())
      const counts = store.list().map(({ keyCount, leaseId }) => [leaseId, keyCount])
      const expected = [...leases].toSorted().map((id) => {
        return [id, [...model.values()].filter((of) => of === id).length]
      })
      expect(counts).toEqual(expected)
    }
    expect(
      Math.min(outcomeCounts.ended, outcomeCounts.unknown, outcomeCounts.removed)
    ).toBeGreaterThan(100)
    store.apply({ _tag: "EndLeases", leaseIds: [...leases] })
    expect(store.leaseRows(), "the count alone").toBe(1)
  })

  it("caps the time to live of one client's leases on request, and leaves other clients' leases unchanged", () => {
    const store = leasedStore()
    const pins = [1, 2].map((value) => value.toString(16).padStart(64, "0") as Pin)
    const idsOf = (pin: Pin) =>
      Array.from({ length: 300 }, (_, at) => Owner.idOf(pin, "sealog/lease", `${at}`) as LeaseId)
    for (const [at, leaseId] of pins.flatMap(idsOf).entries()) {
      store.apply({ _tag: "GrantLease", leaseId, ttlMillis: at % 2 === 0 ? 5_000 : 90_000 })
    }
    const timesOf = (pin: Pin) => [...new Set(store.ownedBy(pin).map(({ ttlMillis }) => ttlMillis))]
    expect(store.ownedBy(pins[0]!).map(({ leaseId }) => leaseId)).toEqual(
      idsOf(pins[0]!).toSorted()
    )
    store.shorten(pins[0]!, 50_000)
    expect(timesOf(pins[0]!).toSorted()).toEqual([5_000, 50_000].toSorted())
    expect(timesOf(pins[1]!).toSorted()).toEqual([5_000, 90_000].toSorted())
  })

  it("lists a lease with its last recorded remaining time only if that time is above zero and below its time to live", () => {
    const store = leasedStore()
    const [leaseId, unknownLease] = [idOf(1), idOf(2)]
    store.apply({ _tag: "GrantLease", leaseId, ttlMillis: 5_000 })
    store.request(put("a", leaseId))
    const plain = store.list()
    for (const [recorded, remainingMillis] of [
      [3_000, 3_000],
      [5_000, undefined],
      [1_000, 1_000],
      [0, undefined]
    ] as const) {
      const leases = [leaseId, unknownLease].map((each) => ({
        leaseId: each,
        remainingMillis: recorded
      }))
      store.apply({ _tag: "RecordLeaseTimes", leases })
      expect(store.list()).toEqual(
        remainingMillis === undefined ? plain : [{ ...plain[0]!, remainingMillis }]
      )
      // Other operations on the lease do not affect it.
      store.request(put("b", leaseId))
      store.request({ _tag: "Delete", key: text("b") })
      expect(store.list()[0]?.remainingMillis).toBe(remainingMillis)
    }
  })

  it("refuses a whole transaction that names an unknown lease, or attaches too many keys to a lease", () => {
    const store = leasedStore()
    const [known, unknown] = [idOf(1), idOf(2)]
    store.apply({ _tag: "GrantLease", leaseId: known, ttlMillis: 1_000 })
    const txn = (...onSuccess: ReadonlyArray<Command.Put>): Command.Command => ({
      ...{ _tag: "Txn", compares: [], onSuccess, onFailure: [] }
    })
    const refused = store.request(txn(put("a", known), put("b", unknown), put("c")))
    expect(refused).toEqual({ _tag: "LeaseUnknown", leaseId: unknown })
    expect(store.keys()).toEqual([])
    for (let at = 0; at < Limits.leaseKeysMax; at++) store.request(put(`k${at}`, known))
    expect(store.request(put("more", known))).toEqual({ _tag: "LeaseFull", leaseId: known })
    expect(store.request(txn(put("k0", known), put("k1", known)))._tag, "it has them").toBe(
      "TxnDone"
    )
    const full = store.request(txn(put("k0", known), put("more", known)))
    expect(full).toEqual({ _tag: "LeaseFull", leaseId: known })
  })
})
