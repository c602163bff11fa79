import { describe, expect, it } from "vitest"
import {
  fieldsOf,
  isRoutine,
  lineOf,
  type NodeEvent,
  type NodeEventTag
} from "../../../../src/domain/base/telemetry/NodeEvent.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LocalEpoch,
  LogIndex,
  MemberId,
  NodeName,
  Term
} from "../../../../src/domain/Ids.ts"

const term = 3 as Term
const index = 9 as LogIndex
const space = { freeBytes: 1, freeBytesMin: 2 }

/** One of each; the type refuses a tag that is missing. */
const samples: {
  readonly [Tag in NodeEventTag]: Omit<NodeEvent & { readonly _tag: Tag }, "_tag">
} = {
  Opened: {
    version: "0.1.0",
    clusterId: "00" as ClusterId,
    incarnation: "01" as Incarnation,
    bootCount: 1,
    term,
    firstIndex: 1 as LogIndex,
    lastIndex: index,
    appliedIndex: index,
    phase: 2,
    cutoverIndex: 5 as LogIndex,
    hasKek: true
  },
  FoundedSealed: {},
  LocalSocketRebound: { path: "in words" },
  RestartUnsafe: { reason: "kek", detail: "in words", advice: "in words" },
  RestartRiskEnded: { reason: "kek" },
  KekFileUnreadable: { detail: "in words" },
  LocalSocketMissing: { cause: "in words" },
  Administered: { request: "MemberRemove", caller: "ops", outcome: "done" },
  ClientKnowsOldKey: { client: "app", unreportedCount: 0 },
  RequestDenied: { request: "KvPut", caller: "app", reason: "role", unreportedCount: 0 },
  KekReadableByGroup: { file: "/run/credentials/kek", mode: "0440" },
  CertificateRenewed: { endsAt: "2027-01-01T00:00:00.000Z" },
  CertificateNotRenewed: { problem: "in words" },
  LeadershipGained: { term },
  LeadershipLost: { term, leader: 2 as MemberId },
  Registered: { keyId: 7 as KeyId, localEpoch: 1 as LocalEpoch },
  CandidacyRenounced: { reason: "LocalEpochRollback" },
  CandidacyResumed: { keyId: 7 as KeyId },
  PhaseEntered: { phase: 1, index },
  RewriteEnded: { keyId: 7 as KeyId, index, seenCount: 3 },
  DekRotated: { purpose: "raft", keyId: 7 as KeyId, index },
  DekNotRotated: { keyId: 7 as KeyId, reason: "in words" },
  MembershipChanged: { index, voterCount: 3, learnerCount: 1, isJoint: false },
  SnapshotSent: { peer: 2 as MemberId, index },
  SnapshotNotSent: { peer: 2 as MemberId, reason: "in words" },
  Scrubbed: { logIndex: index, stateIndex: index },
  SnapshotInstalled: { index },
  SnapshotNotInstalled: { peer: 2 as MemberId, reason: "in words" },
  DamageMarked: { reason: "scan" },
  DamageCleared: { reason: "scan" },
  RebuildStarted: { reason: "scan" },
  RebuildWaiting: { name: "n2" as NodeName, detail: "in words" },
  StateRebuilt: { name: "n2" as NodeName, index },
  Removed: { index },
  CutoverStarted: { term, inFlightCount: 4 },
  CutoverDrained: { afterMillis: 1.5 },
  MarkerAppended: { index, afterMillis: 2.5 },
  CutoverEnded: { end: "CutOver", barrierClosedMillis: 3.5 },
  CutoverRefused: { error: "CapabilityCheckFailed", reason: "in words" },
  LogSyncSlow: { millis: 700, entryCount: 1, unreportedCount: 0 },
  DiskWaitLong: { disk: "log", millis: 2_000 },
  RequestSlow: {
    ...{ outcome: "Applied", lastPhase: "answer", totalMillis: 700, unreportedCount: 0 },
    ...{ queueMillis: 1, syncMillis: 690, commitMillis: 6, applyMillis: 2, answerMillis: 1 }
  },
  TaskFailed: { task: "rewrite", reason: "thrown", stack: undefined, unreportedCount: 0 },
  ThreadHeld: { millis: 900, unreportedCount: 2 },
  ClientConnectionsFull: { connectionsMax: 1_024, unreportedCount: 3 },
  SpaceBelowMark: space,
  SpaceAboveMark: space,
  DescriptorsLow: { openCount: 95, countMax: 100 },
  DescriptorsEnough: { openCount: 5, countMax: 100 },
  HandedOverForSpace: { to: 2 as MemberId, freeBytes: 1 },
  PeerAway: { peer: 2 as MemberId, name: "n2" as NodeName },
  PeerReached: { peer: 2 as MemberId, name: "n2" as NodeName },
  PeerRefused: {
    peer: 2,
    name: "n2",
    reason: "otherIncarnation",
    detail: "node n2 (member 2) is refused"
  },
  LogRolledBack: { detail: "replace this node" },
  MessageImplausible: { peer: 2 as MemberId, kind: "Heartbeat", problem: "commitBeyondLog" },
  AdmissionWaiting: { detail: "in words" },
  InvitedNotAdded: { name: "n2" as NodeName, detail: "in words" },
  IntroductionRefused: { name: "n2", reason: "otherBootstrapList", detail: "in words" },
  Draining: {},
  Stopping: {},
  StandingBy: {},
  SeatTaken: {},
  SeatLost: { reason: "in words" },
  Halted: { error: "LogWriteFailure", reason: "in words" }
}

const events = Object.entries(samples).map(([_tag, fields]) => ({ _tag, ...fields }) as NodeEvent)

describe("an event in a node's diagnostic output", () => {
  it.each(events)(
    "names its tag, has only scalar fields whose names the log format does not use, and has a one-line message without digits: $_tag",
    (event) => {
      const { message } = lineOf(event)
      expect(message).toMatch(/^[a-z]/)
      expect(message).not.toMatch(/\d|\n/)
      const fields = fieldsOf(event)
      expect(fields.event).toBe(event._tag)
      for (const [name, value] of Object.entries(fields)) {
        expect(["string", "number", "boolean"], name).toContain(typeof value)
        // Those are labels of the log formats themselves.
        expect(["message", "level", "timestamp", "fiber", "node", "group"]).not.toContain(name)
      }
    }
  )

  it("omits fields without a value", () => {
    expect(fieldsOf({ _tag: "LeadershipLost", term, leader: undefined })).toEqual({
      event: "LeadershipLost",
      term
    })
  })

  it("has the severity Error if an operator must act, and Warn if an operator should check", () => {
    const bySeverity = (severity: string) =>
      events.filter((event) => lineOf(event).severity === severity).map(({ _tag }) => _tag)
    expect(bySeverity("Error")).toEqual([
      "RestartUnsafe",
      "CertificateNotRenewed",
      "CandidacyRenounced",
      "DekNotRotated",
      "DamageMarked",
      "TaskFailed",
      "SpaceBelowMark",
      "DescriptorsLow",
      "LogRolledBack",
      "MessageImplausible",
      "Halted"
    ])
    expect(bySeverity("Warn")).toEqual([
      "LocalSocketRebound",
      "KekFileUnreadable",
      "LocalSocketMissing",
      "ClientKnowsOldKey",
      "RequestDenied",
      "LeadershipLost",
      "SnapshotNotSent",
      "SnapshotNotInstalled",
      "RebuildStarted",
      "RebuildWaiting",
      "StateRebuilt",
      "Removed",
      "CutoverRefused",
      "LogSyncSlow",
      "DiskWaitLong",
      "RequestSlow",
      "ThreadHeld",
      "ClientConnectionsFull",
      "HandedOverForSpace",
      "PeerAway",
      "PeerRefused",
      "InvitedNotAdded",
      "IntroductionRefused",
      "SeatLost"
    ])
    const unknown = { _tag: "CutoverEnded", end: "TermLeft", barrierClosedMillis: 1 } as const
    expect(lineOf(unknown).severity).toBe("Warn")
    const second = { _tag: "CutoverRefused", error: "CutoverInFlight", reason: "in words" } as const
    expect(lineOf(second).severity).toBe("Info")
    const requested = {
      _tag: "LeadershipLost",
      term,
      leader: undefined,
      isRequested: true
    } as const
    expect(lineOf(requested).severity).toBe("Info")
    expect(isRoutine(requested)).toBe(true)
  })

  it("counts as routine (isRoutine) unless it is a warning, an error, or one of the few Info events that operators must see", () => {
    const isInfo = (event: NodeEvent) => lineOf(event).severity === "Info"
    expect(events.filter((event) => isRoutine(event) && !isInfo(event))).toEqual([])
    const visible = events.filter((event) => isInfo(event) && !isRoutine(event))
    expect(visible.map(({ _tag }) => _tag).toSorted()).toEqual([
      "Administered",
      "AdmissionWaiting",
      "CandidacyResumed",
      "CertificateRenewed",
      "DamageCleared",
      "DekRotated",
      "DescriptorsEnough",
      "KekReadableByGroup",
      "PeerReached",
      "RestartRiskEnded",
      "SeatTaken",
      "SpaceAboveMark",
      "StandingBy"
    ])
  })
})
