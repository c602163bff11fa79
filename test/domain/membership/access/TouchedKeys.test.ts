/** SPEC §21: what the access log records of each operation. */
import { describe, expect, it } from "vitest"
import type { LeaseId, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as TouchedKeys from "../../../../src/domain/membership/access/TouchedKeys.ts"
import {
  find,
  operations,
  type PayloadOf,
  type Tag
} from "../../../../src/domain/server/api/Operations.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"

const bytes = (text: string) => Buffer.from(text)
const prefixes = TouchedKeys.prefixesOf(["in/"])
const [key, outside, value] = [bytes("in/a"), bytes("out"), bytes("value")]
const lease = "ab".repeat(16) as LeaseId
const revision = 7 as Revision
const span = { _tag: "Prefix", prefix: key } as const
const requested = (tag: string, payload: unknown, logged = prefixes) =>
  TouchedKeys.requestedBy(logged, tag, payload).map(({ request: _, ...fields }) => fields)

/** One call of each operation that touches keys, and its lines. */
const samples: { readonly [T in Tag]?: readonly [PayloadOf<T>, ...Array<object>] } = {
  KvGet: [{ key, stale: false }, { key: "in/a" }],
  KvPut: [
    { key, value, lease },
    { key: "in/a", lease }
  ],
  KvDelete: [{ key }, { key: "in/a" }],
  KvRange: [{ span, limit: 1, stale: false }, { prefix: "in/a" }],
  Watch: [{ span }, { prefix: "in/a" }],
  KvTxn: [
    {
      compares: [
        { _tag: "Value", key, operator: "equal", value },
        { _tag: "Exists", key: outside, exists: true }
      ],
      onSuccess: [{ _tag: "Put", key, value, lease }],
      onFailure: [
        { _tag: "Delete", key: outside },
        { _tag: "Get", key }
      ]
    },
    { step: "compare", key: "in/a" },
    { step: "then.put", key: "in/a", lease },
    { step: "else.get", key: "in/a" }
  ],
  KvTxnExpiring: [
    {
      compares: [],
      onSuccess: [{ _tag: "Delete", key }],
      onFailure: [{ _tag: "ExpiringPut", key, value, expiry: { ttlMillis: 1_000 } }]
    },
    { step: "then.delete", key: "in/a" },
    { step: "else.put", key: "in/a" }
  ],
  LeaseRevoke: [{ leaseId: lease }, { lease }],
  SnapshotSave: [undefined, {}],
  CheckPage: [{ id: "a", index: 0 as never, table: "kv", from: outside }, {}]
}

/** `test/layers/server/rpc/AccessLog.test.ts` shows that each of their calls is logged. */
const frames = ["KvGetAll", "KvWriteAll"]

/** These operations neither return a value nor change a key on a client's behalf. */
const unlogged = `
  KvRaiseRevision KvOpenSession KvCloseSession WatchKeep WatchLimit LeaseGrant LeaseKeepAlive LeaseList
  AdminStatus CutoverProgress EncryptionStatus MemberList EncryptionSurvey StatusSurvey CatchUp NodeReport
  MemberAudit ClusterAudit ClusterCheck CheckHealth CheckScan CheckVerdict EncryptionPreflight
  EnableStorageEnvelope EnableRaftEnvelope CutoverDryRun RotateDek RetireDek Rewrite SlotAdd SlotsRemove
  ScrubReadiness EncryptionRoom ScrubPlan ScrubMember PurgeBegin PurgeStatus PurgeFinish SnapshotProve
  MemberAdd MemberInvite MemberPromote MemberRemove LeaderTransfer UpgradeFinish MemberAccept MemberClock
  MemberExpire MemberRoom MemberStanding AccessList AccessAdd AccessRemove AccessOpen AccessRenewKey
  AccessAddSeveral AccessChange
  RewriteByCopy RotationBegin RotationFinish UpgradeToNewest
  AccessSeen AccessUsers ReplicaRead ReplicaPropose ReplicaProposeOnce ReplicaOpenSession ReplicaCloseSession`
  .trim()
  .split(/\s+/)

describe("the access log", () => {
  it("has a decision for every operation: add a new operation to `samples` or to `unlogged`", () => {
    const decided = [...Object.keys(samples), ...frames, ...unlogged]
    expect(decided.toSorted()).toEqual(Object.keys(operations).toSorted())
    const touchesKeys = (tag: string) => {
      const { canReachAnyKey, keys, role } = find(tag)!
      return canReachAnyKey || keys !== undefined || role === "call"
    }
    expect(unlogged.filter(touchesKeys)).toEqual([])
  })

  it.each(Object.entries(samples))("records what %s asks for", (tag, [payload, ...lines]) => {
    expect(requested(tag, payload)).toEqual(lines)
    const elsewhere = requested(tag, payload, TouchedKeys.prefixesOf(["other/"]))
    expect(elsewhere).toEqual(find(tag)?.canReachAnyKey ? lines : [])
  })

  it("records a key or a range once if prefixes repeat or nest", () => {
    const nested = TouchedKeys.prefixesOf(["in/a", "in/", "in/"])
    expect(requested("Watch", { span: Span.all }, nested)).toEqual([{ prefix: "in/" }])
    const all = TouchedKeys.prefixesOf(["in/", ""])
    expect(requested("Watch", { span: Span.all }, all)).toEqual([{ prefix: "" }])
    expect(requested("KvGet", { key: outside }, all)).toEqual([{ key: "out" }])
  })

  it("clips every range to exactly its keys under the prefix, and shows no bound outside it", () => {
    const names = ["", "a", "b", "b\0", "ba", "bb", "bb\0", "bba", "bc", "c", "d"]
    const keys = names.flatMap((name) => [`${name}\0`, name]).filter((name) => name !== "")
    const spans = names.flatMap(
      (one): ReadonlyArray<Span.Span> => [
        { _tag: "Prefix", prefix: bytes(one) },
        ...names.map((other) => Span.of({ from: bytes(one), until: bytes(other) }))
      ]
    )
    for (const span of spans) {
      const lines = requested("KvRange", { span }, TouchedKeys.prefixesOf(["b"]))
      const covered = keys.filter(
        (name) => name.startsWith("b") && Span.contains(span, Span.only(bytes(name)))
      )
      expect(lines).toHaveLength(covered.length === 0 ? 0 : 1)
      for (const line of lines) {
        const [prefix, from, until] = [line.prefix, line.from ?? "b", line.until ?? "b~"].map(
          (text) => decodeURIComponent(text!)
        ) as [string, string, string]
        expect(prefix[0]! + from[0] + until[0]).toBe("bbb")
        const isShown = (name: string) => name.startsWith(prefix) && name >= from && name < until
        expect(keys.filter(isShown)).toEqual(covered)
      }
    }
  })

  it("escapes every byte of a key without loss", () => {
    const binary = Buffer.concat([bytes("in/%41"), Uint8Array.from(Array(256).keys())])
    const text = requested("KvGet", { key: binary })[0]!.key!
    expect(text).toMatch(/^[\w/.:@+%-]+$/)
    expect(Buffer.from(unescape(text), "latin1")).toEqual(binary)
  })

  it("keeps the longest key whole, and bounds the lines of a request that is too large", () => {
    const lengthOf = (length: number) =>
      requested("KvGet", { key: bytes("in/".padEnd(length, "a")) })[0]!.key!.length
    expect([lengthOf(Limits.keyBytesMax), lengthOf(1e6)]).toEqual([1_024, 1_025])
    const onSuccess = Array(1_000).fill({ _tag: "Get", key })
    expect(requested("KvTxn", { compares: [], onSuccess, onFailure: [] })).toHaveLength(128)
  })
})

describe("a change in the access log", () => {
  const changed = (payload: object, answer: TouchedKeys.Answer) =>
    TouchedKeys.changedBy(prefixes, payload, answer)

  it("is a confirmed put, or a delete that found its key", () => {
    expect(changed({ key, value }, { revision })).toEqual([
      { effect: "written", key: "in/a", revision }
    ])
    expect(changed({ key }, { revision, deleted: true })).toEqual([
      { effect: "deleted", key: "in/a", revision }
    ])
    expect(changed({ key }, { revision, deleted: false })).toEqual([])
    expect(changed({ key, value }, {})).toEqual([])
    expect(changed({ key: outside, value }, { revision })).toEqual([])
  })

  it("comes only from the branch that ran", () => {
    const txn = {
      compares: [],
      onSuccess: [{ _tag: "Put", key, value }],
      onFailure: [
        { _tag: "Get", key },
        { _tag: "Delete", key: bytes("in/absent") },
        { _tag: "Put", key: outside, value },
        { _tag: "Delete", key: bytes("in/b") }
      ]
    }
    const written = { _tag: "Written", revision } as const
    expect(changed(txn, { succeeded: true, revision, results: [written] })).toEqual([
      { effect: "written", key: "in/a", revision }
    ])
    const results = [
      { _tag: "Found", found: { value, revision, createRevision: revision } },
      { _tag: "Deleted", revision, deleted: false },
      written,
      { _tag: "Deleted", revision, deleted: true }
    ] as const
    expect(changed(txn, { succeeded: false, revision, results })).toEqual([
      { effect: "deleted", key: "in/b", revision }
    ])
    expect(changed(txn, {})).toEqual([])
  })
})
