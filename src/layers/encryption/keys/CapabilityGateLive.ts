/**
 * The capability gate: checks that every member supports encryption and has the KEK (SPEC §14). The gate
 * sends a challenge to all voters and learners concurrently, including this node.
 *
 * No member is skipped, an old answer is never accepted for a new challenge, and every wait has a time-out.
 * Proof: `test/layers/encryption/keys/CapabilityGate.test.ts`, the simulator (`invariants/GateKeepsOut.ts`),
 * and with real nodes `test/e2e/CapabilityGate.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type { CapabilityAnswer } from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../../domain/encryption/capability/Challenge.ts"
import * as Challenges from "../../../domain/encryption/capability/Challenge.ts"
import { CapabilityCheckFailed } from "../../../domain/encryption/capability/Errors.ts"
import type { UnreachableDetail } from "../../../domain/encryption/capability/Reason.ts"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import * as Verdict from "../../../domain/encryption/capability/Verdict.ts"
import * as WriterRegistry from "../../../domain/encryption/WriterRegistry.ts"
import type { ClusterId, Pin } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { PeerNotEncryptionCapable } from "../../../domain/membership/members/Errors.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import { Capability } from "../../../services/encryption/Capability.ts"
import {
  type Candidate,
  CapabilityGate,
  type Surveyed
} from "../../../services/encryption/CapabilityGate.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { MemberChallenge } from "../../../services/replication/MemberChallenge.ts"
import type { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as LatestConfiguration from "../../membership/LatestConfiguration.ts"

/** The number of members that are challenged at a time. */
const concurrencyMax = 64

const silence: Effect.Effect<never, UnreachableDetail> = Effect.fail("silent")

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const csprng = yield* Csprng
  const { clusterId } = yield* Boot
  const ask = yield* makeAsk
  const judge = yield* makeJudge
  const keystore = yield* Keystore
  const latestApplied = yield* LatestConfiguration.makeApplied
  /**
   * A member proves that it has the KEK by unwrapping a data key. If the cluster has no data keys yet, the
   * member unwraps this temporary key instead.
   */
  const throwawayKeys = Effect.suspend(() =>
    Effect.map(
      keystore.draw({ purpose: "storage", clusterId, taken: new Set() }),
      ({ keyId, wrapped }): Challenge["keys"] => [
        { id: keyId, purpose: "storage", clusterId, wrapped }
      ]
    )
  ).pipe(
    // If this node has no KEK, send the challenge without data keys. The missing KEK is still detected,
    // because this node has to answer its own challenge.
    Effect.catch(() => Effect.succeed<Challenge["keys"]>([]))
  )
  const keysToProve = Effect.gen(function* () {
    const { active, keys } = sidecar.state()
    const isActive = (id: number) => id === active.storage || id === active.raft
    return keys.length === 0 ? yield* throwawayKeys : keys.filter(({ id }) => isActive(id))
  })
  const challengeFor = (keys: Challenge["keys"]) => createChallenge(csprng, clusterId, keys)
  const challenge = Effect.map(keysToProve, challengeFor)
  const report = (node: Candidate, question: Challenge) =>
    Effect.flatMap(Effect.result(ask(node, question)), (reply) => judge(node, question, reply))
  /**
   * Returns a reason if the source of a joining node now returns a KEK that has no slot. A failing source
   * does not keep the node out, because some sources, such as pipes, can be read only once.
   */
  const sourceReason = Effect.fnUntraced(function* (node: Candidate) {
    const { keys, rewrappedIndex } = sidecar.state()
    const { slots } = keystore
    if (node.memberId !== undefined || slots === undefined || rewrappedIndex === 0) return undefined
    const keyIds = keys.map(({ id }) => id)
    const probe = slots.probe(clusterId, new Set(keyIds), slots.of(keys[0]!.wrapped).slots)
    const { reason } = yield* report(node, challengeFor([probe]))
    return reason?._tag === "KeyNotHeld" ? { ...reason, keyIds } : undefined
  })
  const checkNode = Effect.fnUntraced(function* (node: Candidate) {
    const reason = (yield* report(node, yield* challenge)).reason ?? (yield* sourceReason(node))
    const { nodeName } = node
    if (reason !== undefined) return yield* new PeerNotEncryptionCapable({ nodeName, reason })
  })
  const reportsOf = Effect.fnUntraced(function* (question: Challenge) {
    yield* latestApplied
    const members = applied.members.byId.values()
    const candidates = [...members].map((member) => ({ ...member, memberId: member.id }))
    const replies = yield* Effect.forEach(
      candidates,
      (member) => Effect.result(ask(member, question)),
      {
        concurrency: concurrencyMax
      }
    )
    // Judge after all replies, because this node's own answer may load the KEK that verifies the others.
    return yield* Effect.forEach(
      candidates,
      (member, at) => judge(member, question, replies[at]!),
      {
        concurrency: concurrencyMax
      }
    )
  })
  const surveyMembers = (question: Challenge) =>
    Effect.map(reportsOf(question), (reports) => reports.map(toSurveyed))
  const survey = Effect.flatMap(challenge, surveyMembers)
  const log = Option.getOrUndefined(yield* Effect.serviceOption(RaftLogStore))
  const checkSources = Effect.gen(function* () {
    const { slots } = keystore
    // Data in memory do not outlive the KEK in memory.
    if (log?.isInMemory === true || sidecar.state().keys.length > 0) return
    const drawing = { purpose: "storage", clusterId, taken: new Set<never>() } as const
    if (slots !== undefined) {
      const { wrapped } = yield* keystore.draw(drawing)
      const probe = slots.probe(clusterId, drawing.taken, slots.of(wrapped).slots)
      const reports = yield* reportsOf(challengeFor([probe]))
      yield* unlessAble(reports.map(Verdict.ofFirstProbe))
    }
    // Every member has this node's KEK, so this keystore judges the KEK itself for all of them.
    yield* keystore.draw({ ...drawing, isFirst: true })
  })
  return CapabilityGate.of({
    ...(yield* makePins),
    checkNode,
    checkSources,
    survey,
    surveyOf: (keys) => surveyMembers(challengeFor(keys)),
    check: Effect.flatMap(survey, unlessAble)
  })
})

/** Asks nodes whether they support a given cluster level, and collects their pins (public key hashes). */
const makePins = Effect.gen(function* () {
  const applied = yield* AppliedState
  const csprng = yield* Csprng
  const { clusterId } = yield* Boot
  const ask = yield* makeAsk
  const latestApplied = yield* LatestConfiguration.makeApplied
  /** Asks a node which formats it supports, and for its pin (the hash of its public key). */
  const pinReport = Effect.fnUntraced(function* (node: Candidate, level: number) {
    const question = { ...createChallenge(csprng, clusterId, []), asksPin: true }
    const member = node.memberId === undefined ? undefined : { clusterId, id: node.memberId }
    return yield* Effect.match(ask(node, question), {
      onFailure: (detail) => Verdict.unreachable(node, detail),
      onSuccess: (answer) => Verdict.judgeLevel({ ...node, member }, answer, level)
    })
  })
  /**
   * Returns the recorded pin of an unreachable member, if the member is certain to support `level`. That is
   * certain if every release that can run at the cluster's current level also supports `level`. An operator
   * can then raise the level while the member is down, for example to replace a stolen KEK.
   */
  const knownPinOf = ({ pin }: Member, level: number): Pin | undefined =>
    applied.members.level >= Level.memberPins && level <= Level.commonToPinned ? pin : undefined
  const pins = Effect.fnUntraced(function* (level: number) {
    yield* latestApplied
    const reports = yield* Effect.forEach(
      applied.members.byId.values(),
      Effect.fnUntraced(function* (member) {
        const report = yield* pinReport({ ...member, memberId: member.id }, level)
        const isUnreachable = report.reason?._tag === "Unreachable"
        const recordedPin = isUnreachable ? knownPinOf(member, level) : undefined
        const { id } = member
        return recordedPin === undefined
          ? { ...report, id, pin: report.answer?.pin }
          : { ...report, id, pin: recordedPin, reason: undefined }
      }),
      { concurrency: concurrencyMax }
    )
    yield* unlessAble(reports)
    // Prefer the pin that the member list already has. A member might answer with the pin of a new key pair,
    // but a stored pin must be replaced only through a membership change.
    const { byId, level: currentLevel } = applied.members
    const mayDiffer = currentLevel >= Level.sealedNodeKeys
    return new Map(reports.map(({ id, pin }) => [id, (mayDiffer && byId.get(id)?.pin) || pin!]))
  })
  const pinOf = Effect.fnUntraced(function* (node: Candidate) {
    const { answer, reason } = yield* pinReport(node, applied.members.level)
    const { nodeName } = node
    if (reason !== undefined) return yield* new PeerNotEncryptionCapable({ nodeName, reason })
    return answer!.pin!
  })
  return { pins, pinOf }
})

const createChallenge = (
  { bytes }: Csprng["Service"],
  clusterId: ClusterId,
  keys: Challenge["keys"]
): Challenge => ({
  requestId: bytes(8).readBigUInt64BE(),
  nonce: bytes(Challenges.nonceBytes),
  clusterId,
  keys
})

const toSurveyed = ({ answer, nodeName, reason }: Verdict.Report): Surveyed => ({
  nodeName,
  softwareVersion: answer?.softwareVersion,
  reason
})

/** Sends a challenge to a node, with a time-out. A challenge to this node is answered locally. */
const makeAsk = Effect.gen(function* () {
  const capability = yield* Capability
  const challenges = yield* MemberChallenge
  const { capabilityTimeoutMillis } = yield* NodeConfig
  const { memberId: self } = yield* Boot
  const csprng = yield* Csprng
  /**
   * Without a pin, a challenge cannot use an earlier answer for the host name. The lookup can be slower than
   * the time-out, so it comes first.
   */
  const resolved = (node: Candidate): Effect.Effect<Candidate, UnreachableDetail> =>
    node.pin !== undefined || node.address === undefined || challenges.resolve === undefined
      ? Effect.succeed(node)
      : Effect.map(challenges.resolve(node.address), (address) => ({ ...node, address }))
  const askWithin = (duration: number, node: Candidate, challenge: Challenge) =>
    Effect.flatMap(resolved(node), (at) =>
      RunningClock.timeoutOrElse(challenges.ask(at, challenge), {
        duration,
        orElse: () => silence
      })
    )
  return (
    node: Candidate,
    challenge: Challenge
  ): Effect.Effect<CapabilityAnswer, UnreachableDetail> => {
    if (node.memberId === self) return capability.answer(challenge)
    if (!SourceProbe.isProbe(challenge.keys))
      return askWithin(capabilityTimeoutMillis, node, challenge)
    // A probe may wait long for the KEK source. Empty challenges show meanwhile that the node still runs.
    const ping = Effect.suspend(() =>
      askWithin(capabilityTimeoutMillis, node, createChallenge(csprng, challenge.clusterId, []))
    )
    return Effect.raceFirst(
      askWithin(SourceProbe.sourceMillisMax + capabilityTimeoutMillis, node, challenge),
      Effect.forever(Effect.delay(ping, capabilityTimeoutMillis))
    )
  }
})

const makeJudge = Effect.gen(function* () {
  const sidecar = yield* Sidecar
  const keystore = yield* Keystore
  const { clusterId } = yield* Boot
  return Effect.fnUntraced(function* (
    node: Candidate,
    challenge: Challenge,
    reply: Result.Result<CapabilityAnswer, UnreachableDetail>
  ) {
    if (Result.isFailure(reply)) return Verdict.unreachable(node, reply.failure)
    const answer = reply.success
    const { incarnation, memberId, nodeName } = node
    const { keys, nonce } = challenge
    const subject = { nonce, clusterId, nodeName, incarnation }
    const proven = yield* keystore.proven(subject, keys, answer.proofs)
    const raft = keys.find(({ purpose }) => purpose === "raft")
    const registry = sidecar.registry()
    const writerId = WriterRegistry.writerIdOf(registry, node)
    const row = raft && writerId && WriterRegistry.rowOf(registry, { keyId: raft.id, writerId })
    const member = memberId === undefined ? undefined : { clusterId, id: memberId }
    const expected = { nodeName, incarnation, member }
    return Verdict.judge(expected, answer, { keyIds: keys.map((key) => key.id), proven, row })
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
  | Boot
  | RaftEngine
  | Sidecar
> = Layer.effect(CapabilityGate, make)

/**
 * Turns the nodes' answers to a capability check into a `CapabilityCheckFailed` error. The error lists each
 * node that cannot take part in encryption, with the reason (SPEC §14).
 */
export const unlessAble = (
  surveyed: ReadonlyArray<Pick<Surveyed, "nodeName" | "reason">>
): Effect.Effect<void, CapabilityCheckFailed> => {
  const nodes = Verdict.refused(surveyed)
  return nodes.length > 0 ? Effect.fail(new CapabilityCheckFailed({ nodes })) : Effect.void
}
