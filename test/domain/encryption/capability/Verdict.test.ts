import { describe, expect, it } from "@effect/vitest"
import type { CapabilityAnswer } from "../../../../src/domain/encryption/capability/CapabilityAnswer.ts"
import * as Formats from "../../../../src/domain/encryption/capability/Formats.ts"
import * as Reason from "../../../../src/domain/encryption/capability/Reason.ts"
import * as Verdict from "../../../../src/domain/encryption/capability/Verdict.ts"
import {
  ClusterId,
  Incarnation,
  KeyId,
  LogIndex,
  MemberId,
  NodeName,
  OpeningId
} from "../../../../src/domain/Ids.ts"
import * as SnapshotHeader from "../../../../src/domain/replication/snapshot/SnapshotHeader.ts"

const cluster = (digit: string) => ClusterId.make(digit.repeat(32))
const opening = (digit: string) => OpeningId.make(digit.repeat(32))
const keyIds = [KeyId.make(7), KeyId.make(9)]
const proof = Buffer.alloc(32)

const target: Verdict.ChallengedNode = {
  nodeName: NodeName.make("n2"),
  incarnation: Incarnation.make("2".repeat(32)),
  member: { clusterId: cluster("c"), id: MemberId.make(2) }
}
const able: CapabilityAnswer = {
  ...target,
  requestId: 1n,
  encryption: "ready",
  epoch: 4,
  epochTakenBy: undefined,
  softwareVersion: "0.1.0",
  formats: Formats.own,
  proofs: keyIds.map((keyId) => ({ keyId, proof }))
}
const facts: Verdict.Facts = {
  keyIds,
  proven: new Set(keyIds),
  row: { lastEpoch: 4 as never, openingId: opening("a") }
}
const reasonOf = (answer: Partial<CapabilityAnswer>, known: Partial<Verdict.Facts> = {}) =>
  Verdict.judge(target, { ...able, ...answer }, { ...facts, ...known }).reason

describe("the leader's check that a node can take part in encryption", () => {
  it("accepts a node that has the expected identity, supports the formats, holds the DEKs and has a valid local epoch", () => {
    expect(reasonOf({})).toBeUndefined()
    expect(reasonOf({ epoch: 4, epochTakenBy: opening("a") })).toBeUndefined()
    expect(reasonOf({ epoch: 5, epochTakenBy: opening("b") })).toBeUndefined()
    expect(reasonOf({ epoch: 0 }, { row: undefined })).toBeUndefined()
    expect(reasonOf({ formats: new Map([...Formats.own, [99, 1]]) })).toBeUndefined()
  })

  it.each<[string, Partial<CapabilityAnswer>, Partial<Verdict.Facts>, object]>([
    [
      "of another cluster",
      { member: { clusterId: cluster("d"), id: MemberId.make(2) } },
      {},
      { _tag: "WrongIdentity", difference: "cluster" }
    ],
    [
      "that is not a member",
      { member: undefined },
      {},
      { _tag: "WrongIdentity", difference: "cluster" }
    ],
    [
      "with another member id",
      { member: { clusterId: cluster("c"), id: MemberId.make(3) } },
      {},
      { _tag: "WrongIdentity", difference: "member" }
    ],
    [
      "with another name",
      { nodeName: NodeName.make("n3") },
      {},
      { _tag: "WrongIdentity", difference: "name" }
    ],
    [
      "with another data directory",
      { incarnation: Incarnation.make("3".repeat(32)) },
      {},
      { _tag: "WrongIdentity", difference: "incarnation" }
    ],
    [
      "that does not support snapshot header version 2",
      { formats: new Map([...Formats.own, [6, 1]]) },
      {},
      { _tag: "FormatTooOld", format: "snapshot header", needed: 2, understood: 1 }
    ],
    [
      "that lists no supported data format",
      { formats: new Map() },
      {},
      { _tag: "FormatTooOld", format: "wrapped DEK", needed: 1, understood: 0 }
    ],
    ["that has encryption turned off", { encryption: "off" }, {}, { _tag: "EncryptionOff" }],
    ["without a KEK", { encryption: "withoutKek" }, {}, { _tag: "KekMissing" }],
    ["that sends no proof of holding the DEKs", { proofs: [] }, {}, { _tag: "KeyNotHeld", keyIds }],
    [
      "that proves that it holds only one of two DEKs",
      { proofs: able.proofs.slice(0, 1) },
      {},
      { _tag: "KeyNotHeld", keyIds: [9] }
    ],
    [
      "whose proof of holding a DEK is wrong",
      {},
      { proven: new Set([KeyId.make(7)]) },
      { _tag: "ProofWrong", keyIds: [9] }
    ],
    [
      "whose local epoch exceeds 16 bits",
      { epoch: 0x10000 },
      {},
      { _tag: "LocalEpochOutOfRange", epoch: 65_536 }
    ],
    [
      "whose local epoch is below its registered epoch",
      { epoch: 3 },
      {},
      { _tag: "EpochBelowRegistry", epoch: 3, registered: 4 }
    ],
    [
      "whose local epoch was registered by a different start of the node",
      { epoch: 4, epochTakenBy: opening("b") },
      {},
      { _tag: "EpochBelowRegistry", epoch: 4, registered: 4 }
    ],
    [
      "that has used up its local epochs",
      { epoch: 0xffff },
      {},
      { _tag: "EpochExhausted", epoch: 65_535 }
    ]
  ])("refuses, with the matching reason, a node %s", (_, answer, known, reason) => {
    expect(reasonOf(answer, known)).toEqual(reason)
  })

  it("accepts a node at the maximum local epoch if the node has already incremented its epoch since its latest start", () => {
    expect(reasonOf({ epoch: 0xffff, epochTakenBy: opening("b") })).toBeUndefined()
  })

  it("refuses a joining node that is already a member of a cluster", () => {
    const newcomer = { ...target, member: undefined }
    const answer = { ...able, member: undefined }
    expect(Verdict.judge(newcomer, answer, facts).reason).toBeUndefined()
    expect(Verdict.judge(newcomer, able, facts).reason).toMatchObject({ difference: "cluster" })
  })

  it("lists an unreachable node as refused, with the reason, and does not list a node that passed", () => {
    const silent = Verdict.unreachable({ ...target, nodeName: NodeName.make("n3") }, "silent")
    const good = Verdict.judge(target, able, facts)
    expect(Verdict.refused([good, silent])).toEqual([
      { nodeName: "n3", reason: { _tag: "Unreachable", detail: "silent" } }
    ])
    expect(Reason.sentenceOf(silent.reason!)).toContain("did not answer in time")
  })
})

it("the snapshot header version that a node advertises as supported is the version that it writes", () => {
  const written = SnapshotHeader.encode({ ceiling: LogIndex.make(2), cutover: LogIndex.make(1) })
  const { version } = Formats.formats.find(({ name }) => name === "snapshot header")!
  expect(written.subarray(0, 8).toString()).toBe(`SEALSNP${version}`)
})
