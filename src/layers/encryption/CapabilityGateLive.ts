/**
 * The capability gate: every voter and learner is asked, at once, and this node in the same way
 * (SPEC §14).
 *
 * What must never happen: a member left out, an answer of old taken for a new one, a wait without a
 * bound. Proof: `test/layers/encryption/CapabilityGate.test.ts`, the simulator
 * (`invariants/GateKeepsOut.ts`), and with real nodes `test/e2e/CapabilityGate.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { CapabilityAnswer } from "../../domain/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../domain/capability/Challenge.ts"
import * as Challenges from "../../domain/capability/Challenge.ts"
import type { UnreachableDetail } from "../../domain/capability/Reason.ts"
import * as Verdict from "../../domain/capability/Verdict.ts"
import * as WriterRegistry from "../../domain/encryption/WriterRegistry.ts"
import type { ClusterId, Pin } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import { PeerNotEncryptionCapable } from "../../domain/members/Errors.ts"
import type { Member } from "../../domain/members/Member.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { Capability } from "../../services/encryption/Capability.ts"
import {
  type Candidate,
  CapabilityGate,
  type Surveyed
} from "../../services/encryption/CapabilityGate.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import type { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { MemberChallenge } from "../../services/peer/MemberChallenge.ts"
import * as LatestConfiguration from "../administration/LatestConfiguration.ts"
import * as RunningClock from "../RunningClock.ts"
import * as CapabilityRefusal from "./CapabilityRefusal.ts"

/** Members asked at a time. */
const askedMax = 64

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const csprng = yield* Csprng
  const { clusterId } = yield* Opening
  const ask = yield* makeAsk
  const judge = yield* makeJudge
  const keystore = yield* Keystore
  const latestApplied = yield* LatestConfiguration.makeApplied
  /** Before there is a DEK: one that is used for nothing else shows whether all have one KEK. */
  const drawn = Effect.suspend(() =>
    Effect.map(
      keystore.draw({ purpose: "storage", clusterId, taken: new Set() }),
      ({ keyId, wrapped }): Challenge["keys"] => [
        { id: keyId, purpose: "storage", clusterId, wrapped }
      ]
    )
  ).pipe(
    // A node without a KEK answers so itself.
    Effect.catch(() => Effect.succeed<Challenge["keys"]>([]))
  )
  const asked = Effect.gen(function* () {
    const { active, keys } = sidecar.state()
    const isActive = (id: number) => id === active.storage || id === active.raft
    return keys.length === 0 ? yield* drawn : keys.filter(({ id }) => isActive(id))
  })
  const questionOf = (keys: Challenge["keys"]) => drawnQuestion(csprng, clusterId, keys)
  const challenge = Effect.map(asked, questionOf)
  const report = (node: Candidate, question: Challenge) =>
    Effect.matchEffect(ask(node, question), {
      onFailure: (detail) => Effect.succeed(Verdict.unreachable(node, detail)),
      onSuccess: (answer) => judge(node, question, answer)
    })
  const checkNode = Effect.fnUntraced(function* (node: Candidate) {
    const { reason } = yield* report(node, yield* challenge)
    const { nodeName } = node
    if (reason !== undefined) return yield* new PeerNotEncryptionCapable({ nodeName, reason })
  })
  const surveyed = Effect.fnUntraced(function* (question: Challenge) {
    yield* latestApplied
    const members = applied.members.byId.values()
    const asking = [...members].map((member) => ({ ...member, memberId: member.id }))
    const reports = yield* Effect.forEach(asking, (member) => report(member, question), {
      concurrency: askedMax
    })
    return reports.map(surveyedOf)
  })
  const survey = Effect.flatMap(challenge, surveyed)
  return CapabilityGate.of({
    ...(yield* makePins),
    checkNode,
    survey,
    surveyOf: (keys) => surveyed(questionOf(keys)),
    check: Effect.flatMap(survey, CapabilityRefusal.unlessAble)
  })
})

/** Who can read what a level brings, and by which pin it is known. */
const makePins = Effect.gen(function* () {
  const applied = yield* AppliedState
  const csprng = yield* Csprng
  const { clusterId } = yield* Opening
  const ask = yield* makeAsk
  const latestApplied = yield* LatestConfiguration.makeApplied
  /** Twice: a release that knows no pins does not understand the question for one, and is to say so. */
  const pinReport = Effect.fnUntraced(function* (node: Candidate, level: number) {
    const asked = Effect.fnUntraced(function* (asksPin: boolean) {
      const question = { ...drawnQuestion(csprng, clusterId, []), asksPin }
      const member = node.memberId === undefined ? undefined : { clusterId, id: node.memberId }
      return yield* Effect.match(ask(node, question), {
        onFailure: (detail) => Verdict.unreachable(node, detail),
        onSuccess: (answer) => Verdict.judgeLevel({ ...node, member }, answer, level)
      })
    })
    const first = yield* asked(false)
    return first.reason === undefined ? yield* asked(true) : first
  })
  /** Of a member that may be down: a stolen KEK is replaced just then, which needs a level. */
  const knownPinOf = ({ pin }: Member, level: number): Pin | undefined =>
    applied.members.level >= Level.pinned && level <= Level.commonToPinned ? pin : undefined
  const pins = Effect.fnUntraced(function* (level: number) {
    yield* latestApplied
    const reports = yield* Effect.forEach(
      applied.members.byId.values(),
      Effect.fnUntraced(function* (member) {
        const report = yield* pinReport({ ...member, memberId: member.id }, level)
        const isAway = report.reason?._tag === "Unreachable"
        const known = isAway ? knownPinOf(member, level) : undefined
        const { id } = member
        return known === undefined
          ? { ...report, id, pin: report.answer?.pin }
          : { ...report, id, pin: known, reason: undefined }
      }),
      { concurrency: askedMax }
    )
    yield* CapabilityRefusal.unlessAble(reports.map(surveyedOf))
    return new Map(reports.map(({ id, pin }) => [id, pin!]))
  })
  const pinOf = Effect.fnUntraced(function* (node: Candidate) {
    const { answer, reason } = yield* pinReport(node, applied.members.level)
    const { nodeName } = node
    if (reason !== undefined) return yield* new PeerNotEncryptionCapable({ nodeName, reason })
    return answer!.pin!
  })
  return { pins, pinOf }
})

const drawnQuestion = (
  { bytes }: Csprng["Service"],
  clusterId: ClusterId,
  keys: Challenge["keys"]
): Challenge => ({
  requestId: bytes(8).readBigUInt64BE(),
  nonce: bytes(Challenges.nonceBytes),
  ...{ clusterId, keys }
})

const surveyedOf = ({ answer, nodeName, reason }: Verdict.Report): Surveyed => ({
  nodeName,
  softwareVersion: answer?.softwareVersion,
  reason
})

/** This node answers for itself; any other one in time. */
const makeAsk = Effect.gen(function* () {
  const capability = yield* Capability
  const challenges = yield* MemberChallenge
  const { capabilityTimeoutMillis } = yield* NodeConfig
  const { memberId: self } = yield* Opening
  return (
    node: Candidate,
    challenge: Challenge
  ): Effect.Effect<CapabilityAnswer, UnreachableDetail> => {
    if (node.memberId === self) return capability.answer(challenge)
    return RunningClock.timeoutOrElse(challenges.ask(node, challenge), {
      duration: capabilityTimeoutMillis,
      orElse: () => Effect.fail("silent" as const)
    })
  }
})

const makeJudge = Effect.gen(function* () {
  const sidecar = yield* Sidecar
  const keystore = yield* Keystore
  const { clusterId } = yield* Opening
  return Effect.fnUntraced(function* (
    node: Candidate,
    challenge: Challenge,
    answer: CapabilityAnswer
  ) {
    const { incarnation, memberId, nodeName } = node
    const { keys, nonce } = challenge
    const subject = { nonce, clusterId, nodeName, incarnation }
    const proven = yield* keystore.proven(subject, keys, answer.proofs)
    const raft = keys.find(({ purpose }) => purpose === "raft")
    const registry = sidecar.registry()
    const writerId = WriterRegistry.writerIdOf(registry, node)
    const row = raft && writerId && WriterRegistry.rowOf(registry, { keyId: raft.id, writerId })
    const member = memberId === undefined ? undefined : { clusterId, id: memberId }
    const asked = { nodeName, incarnation, member }
    return Verdict.judge(asked, answer, { keyIds: keys.map((key) => key.id), proven, row })
  })
})

export const layer: Layer.Layer<
  CapabilityGate,
  never,
  | AppliedState
  | Capability
  | Csprng
  | Keystore
  | MemberChallenge
  | NodeConfig
  | Opening
  | RaftEngine
  | Sidecar
> = Layer.effect(CapabilityGate, make)
