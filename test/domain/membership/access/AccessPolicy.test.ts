/** SPEC §21: which requests and keys each role may use, and how members pass on a caller's identity. */
import { describe, expect, it } from "vitest"
import type { LeaseId, Pin } from "../../../../src/domain/Ids.ts"
import * as AccessPolicy from "../../../../src/domain/membership/access/AccessPolicy.ts"
import * as CallerHeader from "../../../../src/domain/membership/access/CallerHeader.ts"
import * as OwnedLease from "../../../../src/domain/membership/access/OwnedLease.ts"
import * as OwnedSession from "../../../../src/domain/membership/access/OwnedSession.ts"
import { type Role, roles } from "../../../../src/domain/membership/grants/Access.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { SealogApi } from "../../../../src/domain/server/api/SealogApi.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const pin = "ab".repeat(32) as Pin
const client: AccessPolicy.Caller = { _tag: "Client", pin }
const accessOf = (role: Role, prefix: Uint8Array = new Uint8Array()) =>
  new Map([["app", { name: "app", role, prefix, pin }]])

const key = (text: string) => Buffer.from(text)
const payloads: Readonly<Record<string, unknown>> = {
  KvGet: { key: key("k") },
  KvRange: { span: Span.all },
  KvPut: { key: key("k"), value: key("v") },
  KvDelete: { key: key("k") },
  KvTxnExpiring: { compares: [], onSuccess: [], onFailure: [] },
  KvTxn: { compares: [], onSuccess: [], onFailure: [] },
  Watch: { span: Span.all }
}

/** Written by hand, and covers every request. */
const expected: Readonly<Record<Role, ReadonlyArray<string>>> = {
  metrics: [
    ...["AdminStatus", "CutoverProgress", "EncryptionStatus", "EncryptionSurvey"],
    ...["ClusterAudit", "MemberAudit", "MemberList", "StatusSurvey", "CatchUp"]
  ],
  backup: ["SnapshotSave"],
  read: ["KvGet", "KvRange", "Watch", "WatchKeep"],
  write: [
    ...["KvCloseSession", "KvDelete", "KvOpenSession", "KvPut", "KvTxn", "KvTxnExpiring"],
    ...["LeaseGrant", "LeaseKeepAlive", "LeaseList", "LeaseRevoke"]
  ],
  admin: [
    ...[
      "AccessAdd",
      "AccessAddSeveral",
      "AccessChange",
      "AccessList",
      "AccessRemove",
      "AccessRenewKey",
      "AccessSeen",
      "AccessUsers",
      "CutoverDryRun",
      "KvRaiseRevision",
      "EnableRaftEnvelope"
    ],
    ...["EnableStorageEnvelope", "LeaderTransfer", "MemberAdd", "MemberInvite", "MemberPromote"],
    ...["MemberClock", "MemberRemove", "MemberRoom", "MemberStanding", "NodeReport", "RetireDek"],
    ...["MemberExpire", "PurgeBegin", "PurgeFinish", "PurgeStatus"],
    ...["CheckHealth", "CheckPage", "CheckScan", "CheckVerdict", "ClusterCheck"],
    ...[
      "Rewrite",
      "RewriteByCopy",
      "RotateDek",
      "RotationBegin",
      "RotationFinish",
      "UpgradeToNewest"
    ],
    ...["SlotAdd", "SlotsRemove", "SnapshotProve", "UpgradeFinish", "WatchLimit"],
    ...["EncryptionPreflight", "EncryptionRoom", "ScrubMember", "ScrubPlan", "ScrubReadiness"],
    // Only the embedder's state machine knows what these requests do.
    ...["ReplicaCloseSession", "ReplicaOpenSession", "ReplicaPropose", "ReplicaProposeOnce"],
    "ReplicaRead",
    // Frames are authorized call by call. Judged as a whole, a frame passes only for `admin`.
    ...["KvGetAll", "KvWriteAll"]
  ]
}

describe("under the access policy, a caller", () => {
  it("may call MemberAccept, which changes the members that a node trusts, only if the caller is that node's operator", () => {
    const refusal = (
      access: Parameters<typeof AccessPolicy.refusalOf>[0],
      caller: AccessPolicy.Caller
    ) => AccessPolicy.refusalOf(access, caller, "MemberAccept", {})?.reason
    expect(refusal(accessOf("admin"), client)).toBe("operator")
    expect(refusal(new Map(), { _tag: "Anybody" })).toBe("operator")
    expect(refusal(accessOf("admin"), { _tag: "Operator" })).toBeUndefined()
  })

  it("may use exactly the operations of its role and of the roles that it includes", () => {
    const tags = [...SealogApi.requests.keys()].toSorted()
    const mayDo = (role: Role) =>
      tags.filter(
        (tag) =>
          AccessPolicy.refusalOf(accessOf(role), client, tag, payloads[tag] ?? {}) === undefined
      )
    const included: Readonly<Record<Role, ReadonlyArray<Role>>> = {
      metrics: ["metrics"],
      read: ["metrics", "read"],
      write: ["metrics", "read", "write"],
      backup: ["metrics", "backup"],
      admin: roles
    }
    for (const role of roles) {
      const allowed = included[role].flatMap((each) => expected[each])
      expect(mayDo(role), role).toEqual(allowed.toSorted())
    }
  })

  it("is refused if its public key has no grant, or if it is anonymous and any grant exists", () => {
    const refusal = (caller: AccessPolicy.Caller, access = accessOf("admin")) =>
      AccessPolicy.refusalOf(access, caller, "KvGet", payloads.KvGet)?.reason
    expect(refusal({ _tag: "Anybody" }, new Map())).toBeUndefined()
    expect(refusal({ _tag: "Anybody" })).toBe("notProven")
    expect(refusal({ _tag: "Operator" })).toBeUndefined()
    expect(refusal({ _tag: "Client", pin: "cd".repeat(32) as Pin })).toBe("unknown")
    expect(refusal(client, new Map())).toBe("unknown")
  })

  it("may read, compare and write only keys under its prefix", () => {
    const numbers = seededNumbers(9)
    const letters = [0x00, 0x61, 0xff]
    const bytes = (lengthMax: number) =>
      Buffer.from(
        Array.from({ length: numbers.below(lengthMax + 1) }, () => letters[numbers.below(3)]!)
      )
    const ofLength = (length: number): ReadonlyArray<Buffer> =>
      length === 0
        ? [Buffer.alloc(0)]
        : ofLength(length - 1).flatMap((one) =>
            letters.map((letter) => Buffer.concat([one, Buffer.of(letter)]))
          )
    const all = [0, 1, 2, 3, 4].flatMap(ofLength)
    const counts = { allowed: 0, refused: 0 }
    for (let round = 0; round < 3_000; round++) {
      const prefix = bytes(2)
      const [from, until] = [bytes(3), bytes(3)].toSorted(Buffer.compare) as [Buffer, Buffer]
      const isIn = (one: Buffer) => one.subarray(0, prefix.length).equals(prefix)
      const span =
        numbers.below(2) === 0
          ? ({ _tag: "Between", from, until } as const)
          : ({ _tag: "Prefix", prefix: from } as const)
      const isOfSpan = (one: Buffer) =>
        span._tag === "Prefix"
          ? one.subarray(0, from.length).equals(from)
          : Buffer.compare(one, from) >= 0 && Buffer.compare(one, until) < 0
      const access = accessOf("write", prefix)
      const isAllowed = AccessPolicy.refusalOf(access, client, "KvRange", { span }) === undefined
      // A span that contains a key outside the grant must be rejected.
      if (all.some((one) => isOfSpan(one) && !isIn(one))) expect(isAllowed).toBe(false)
      if (span._tag === "Prefix" && isIn(from)) expect(isAllowed).toBe(true)
      const one = bytes(3)
      const keyed = { key: one, value: one }
      const isWritten = AccessPolicy.refusalOf(access, client, "KvPut", keyed) === undefined
      expect(isWritten).toBe(isIn(one))
      for (const part of ["compares", "onSuccess", "onFailure"]) {
        const txn = { compares: [], onSuccess: [], onFailure: [], [part]: [keyed] }
        const isDone = AccessPolicy.refusalOf(access, client, "KvTxn", txn) === undefined
        expect(isDone).toBe(isIn(one))
        expect(AccessPolicy.refusalOf(access, client, "KvTxnExpiring", txn) === undefined).toBe(
          isDone
        )
      }
      counts[isAllowed ? "allowed" : "refused"] += 1
    }
    expect(Math.min(counts.allowed, counts.refused)).toBeGreaterThan(300)
  })

  it("is classed by isRead as reading if it sends a get or a read-only transaction, but not a write or a status request", () => {
    const txn = { compares: [], onSuccess: [], onFailure: [] }
    const get = { _tag: "Get", key: key("k") }
    const put = { _tag: "Put", key: key("k"), value: key("v") }
    expect(AccessPolicy.isRead("KvGet", payloads.KvGet)).toBe(true)
    expect(AccessPolicy.isRead("KvTxn", { ...txn, onSuccess: [get] })).toBe(true)
    expect(AccessPolicy.isRead("KvTxn", { ...txn, onFailure: [get, put] })).toBe(false)
    expect(AccessPolicy.isRead("KvPut", payloads.KvPut)).toBe(false)
    expect(AccessPolicy.isRead("AdminStatus", {})).toBe(false)
  })

  it("keeps its identity in a forwarded request, and is anonymous if the header is invalid", () => {
    const callers: ReadonlyArray<AccessPolicy.Caller> = [
      client,
      { _tag: "Operator" },
      { _tag: "Anybody" }
    ]
    for (const caller of callers) {
      expect(CallerHeader.decode(CallerHeader.encode(caller))).toEqual(caller)
    }
    for (const text of [undefined, "", "Operator", "operator ", pin.slice(1), pin.toUpperCase()]) {
      expect(CallerHeader.decode(text)).toEqual({ _tag: "Anybody" })
    }
  })

  it("with the role `write` may attach keys to, renew and revoke only its own leases, while an admin may revoke any lease", () => {
    const drawn = "5e".repeat(16) as LeaseId
    const other: AccessPolicy.Caller = { _tag: "Client", pin: "cd".repeat(32) as Pin }
    const [own, foreign] = [OwnedLease.of(client, drawn), OwnedLease.of(other, drawn)]
    expect(own).not.toBe(foreign)
    expect(OwnedLease.of({ _tag: "Operator" }, drawn)).toBe(drawn)
    const judge = AccessPolicy.judgeOf(accessOf("write"), client)
    const put = (lease: LeaseId) => ({ _tag: "Put", key: key("k"), value: key("v"), lease })
    const txn = (lease: LeaseId) => ({ compares: [], onSuccess: [], onFailure: [put(lease)] })
    for (const [tag, payload] of [
      ["KvPut", put],
      ["KvTxn", txn],
      ["KvTxnExpiring", txn],
      ["LeaseKeepAlive", (leaseId: LeaseId) => ({ leaseId })],
      ["LeaseRevoke", (leaseId: LeaseId) => ({ leaseId })]
    ] as const) {
      expect(judge(tag, payload(own)), tag).toBeUndefined()
      expect(judge(tag, payload(foreign))?.reason, tag).toBe("lease")
      expect(judge(tag, payload(drawn))?.reason, tag).toBe("lease")
    }
    const administrator = AccessPolicy.judgeOf(accessOf("admin"), client)
    expect(administrator("LeaseRevoke", { leaseId: foreign })).toBeUndefined()
    // The lease is not granted yet, so a newly drawn id is allowed.
    expect(judge("LeaseGrant", { leaseId: drawn, ttlMillis: 1_000 })).toBeUndefined()
  })

  it("gets its own session, even if another client uses the same session id", () => {
    const sessionId = "5e".repeat(16) as SessionId
    const other: AccessPolicy.Caller = { _tag: "Client", pin: "cd".repeat(32) as Pin }
    const ids = [client, other, { _tag: "Operator" } as const].map((caller) =>
      OwnedSession.of(caller, sessionId)
    )
    expect(new Set(ids).size).toBe(3)
    expect(ids[2]).toBe(sessionId)
    expect(OwnedSession.of(client, sessionId)).toBe(ids[0])
  })
})
