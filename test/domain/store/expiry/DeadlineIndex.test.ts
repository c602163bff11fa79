/** SPEC §28: each deadline has one row in the index, and `Expire` deletes only what it names. */

import { expect, it } from "@effect/vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as RowChecksum from "../../../../src/domain/encryption/names/RowChecksum.ts"
import type { LeaseId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as StoreChanges from "../../../../src/domain/replication/apply/StoreChanges.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as DeadlineIndex from "../../../../src/domain/store/expiry/DeadlineIndex.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import { ChangeFeed } from "../../../../src/domain/store/watch/ChangeFeed.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { allKeys, clusterId, groupId, stateOnDisk, text } from "../../replication/apply/Replica.ts"

const expiringPut = (name: string, expiresAt: number): Command.Command => ({
  _tag: "Txn",
  compares: [],
  onSuccess: [
    { _tag: "ExpiringPut", key: Awkward.bytesOf(name), value: text("v"), expiry: { expiresAt } }
  ],
  onFailure: []
})

it("an expiring key's put command, stored value, deadline index row and Expire command encode to the expected fixed bytes", () => {
  const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex")
  const deadline = { key: text("k"), expiresAt: 0x0102 }
  const [time, one] = ["0000000000000102", "0000000000000001"]
  const revision = 1 as Revision
  expect(hex(DeadlineIndex.rowOf(deadline).key)).toBe(`03${time}6b`)
  expect(hex(Payload.encode({ _tag: "Expire", deadlines: [deadline] }))).toBe(
    `0f010001${time}00016b`
  )
  expect(hex(Command.encode(expiringPut("k", 0x0102)))).toBe(`05000105${time}00016b000000017600`)
  const value = Value.encode({
    ...deadline,
    isSealed: false,
    revision,
    createRevision: revision,
    bytes: text("v")
  })
  expect(hex(value)).toBe(`08${one}${one}${time}76`)

  const stored = RowChecksum.added({ table: "kv", key: deadline.key, value }).value!
  const damageAt = (at: number) =>
    RowChecksum.verified("kv", { key: deadline.key, value: stored.with(at, stored.at(at)! ^ 1) })
      .damage
  expect([damageAt(-2), damageAt(-1)]).toEqual(["head", "body"])
})

it("an encoded batch of writes (KvFrame) keeps a put's expiry deadline, and fails to decode without its last byte", () => {
  const command = expiringPut("k", 1) as KvFrame.Write["command"]
  const frame = KvFrame.encodeWrites([
    { command, content: Command.encode(command), session: undefined }
  ])
  expect(KvFrame.decodeWrites(frame)).toMatchObject({
    success: [{ command: { onSuccess: [{ expiry: { expiresAt: 1 } }] } }]
  })
  expect(KvFrame.decodeWrites(frame.subarray(0, -1))._tag).toBe("Failure")
})

it("the index of expiry deadlines matches a reference model through random puts, deletes, leases and outdated Expire commands", () => {
  const numbers = seededNumbers(7)
  const { below } = numbers
  const names = ["the-key-", "the-key-1", ...Awkward.keys(numbers, 10)]
  const { contents, store } = stateOnDisk()
  const state = ReplicatedState.initial({ groupId, clusterId })
  const parts = {
    groupId,
    keys: allKeys,
    counters: new Counters(),
    feed: new ChangeFeed(1 as Revision),
    state
  }
  const apply = (command: Parameters<typeof StoreChanges.apply>[1]) =>
    store.transact((transaction) =>
      StoreChanges.apply({ ...parts, transaction }, command, 1 as LogIndex)
    )
  const request = (command: Command.Command) =>
    store.transact((transaction) =>
      StoreChanges.change({ ...parts, transaction }, (values) =>
        KvMachine.apply(Command.encode(command), values)
      )
    )
  // These bytes also begin a row of the index, which the end of the lease must not take for its own.
  const leaseId = `${"0".repeat(16)}${Buffer.from("the-key-").toString("hex")}` as LeaseId
  const model = new Map<string, number | "leased" | "plain">()
  const nameOf = ({ key }: { readonly key: Uint8Array }) => Awkward.textOf(key)
  let [pending, expiredCount, sparedCount] = [[] as ReadonlyArray<DeadlineIndex.Deadline>, 0, 0]
  const steps: ReadonlyArray<(name: string, time: number) => unknown> = [
    (name, time) => [request(expiringPut(name, time)), model.set(name, time)],
    (name, time) => [request(expiringPut(name, time)), model.set(name, time)],
    (name) => [
      request({ _tag: "Put", key: Awkward.bytesOf(name), value: text("v") }),
      model.set(name, "plain")
    ],
    (name) => [request({ _tag: "Delete", key: Awkward.bytesOf(name) }), model.delete(name)],
    (name) => {
      apply({ _tag: "GrantLease", leaseId, ttlMillis: 1_000 })
      request({ _tag: "Put", key: Awkward.bytesOf(name), value: text("v"), lease: leaseId })
      model.set(name, "leased")
    },
    () => {
      apply({ _tag: "EndLeases", leaseIds: [leaseId] })
      for (const [name, lifetime] of model) if (lifetime === "leased") model.delete(name)
    },
    (_, dueMillis) => {
      const due = pending.filter((deadline) => model.get(nameOf(deadline)) === deadline.expiresAt)
      const before = state.applied.revision
      expect(apply({ _tag: "Expire", deadlines: pending })).toMatchObject({ count: due.length })
      expect(state.applied.revision - before).toBe(Math.sign(due.length))
      for (const deadline of due) model.delete(nameOf(deadline))
      expiredCount += due.length
      sparedCount += pending.length - due.length
      pending = DeadlineIndex.list(store.reader, { dueMillis, limit: 99 })
      expect(pending).toHaveLength(
        [...model.values()].filter((time) => Number(time) <= dueMillis).length
      )
    }
  ]
  for (let round = 0; round < 3_000; round++) {
    steps[below(steps.length)]!(Awkward.pick(numbers, names), below(5))
    expect(contents().kv.map(nameOf)).toEqual([...model.keys()].toSorted())
    expect(
      DeadlineIndex.list(store.reader, { limit: 99 }).map(
        (row) => `${row.expiresAt} ${nameOf(row)}`
      )
    ).toEqual(
      [...model]
        .flatMap(([name, time]) => (typeof time === "number" ? [`${time} ${name}`] : []))
        .toSorted()
    )
  }
  expect(Math.min(expiredCount, sparedCount)).toBeGreaterThan(50)
})
