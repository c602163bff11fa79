/** SPEC §14: which members the leader asks, and how it checks their proofs and claims. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import type { CapabilityAnswer } from "../../../../src/domain/encryption/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../../../src/domain/encryption/capability/Challenge.ts"
import * as Formats from "../../../../src/domain/encryption/capability/Formats.ts"
import type { CapabilityReason } from "../../../../src/domain/encryption/capability/Reason.ts"
import * as SourceProbe from "../../../../src/domain/encryption/capability/SourceProbe.ts"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../../src/domain/encryption/WriterRegistry.ts"
import type {
  ClusterId,
  Incarnation,
  LocalEpoch,
  LogIndex,
  MemberId,
  NodeName,
  OpeningId,
  Pin
} from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as CapabilityGateLive from "../../../../src/layers/encryption/keys/CapabilityGateLive.ts"
import * as CapabilityLive from "../../../../src/layers/encryption/keys/CapabilityLive.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import { Capability } from "../../../../src/services/encryption/Capability.ts"
import { CapabilityGate } from "../../../../src/services/encryption/CapabilityGate.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { MemberChallenge } from "../../../../src/services/replication/MemberChallenge.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { csprng, kek } from "../../../support/MemoryNode.ts"
import { nameServer } from "../../../support/NameServer.ts"
import { cutOver, enableStorage, status } from "../../../support/NodeCalls.ts"
import { rogue } from "../../../support/SocketMembers.ts"
import { swap } from "../../../support/SwappedLayers.ts"

const clusterId = "c".repeat(32) as ClusterId
const member = (id: number, address: Member["address"]): Member => ({
  id: id as MemberId,
  nodeName: `n${id}` as NodeName,
  incarnation: String(id).repeat(32) as Incarnation,
  address
})
const self = member(1, undefined)
/** Port 1 has no listener, and binding it requires root. */
const learner = member(2, { host: "127.0.0.1", port: 1 })

const joined = (action: "addVoter" | "addLearner", described: Member) =>
  Members.changeOf({ transition: "auto", steps: [{ action, member: described.id }] }, [described])

const pinOf = (id: number) => String(id).repeat(64) as Pin

/** Provides this node's own answers, with each proof passed through `forged`. */
const capability = (forged: (proof: Buffer) => Buffer) =>
  Layer.effect(
    Capability,
    Effect.map(Keystore, (keystore) => ({
      answer: ({ keys, nonce, requestId }) =>
        Effect.map(keystore.prove({ ...self, nonce, clusterId }, keys), (proofs) => ({
          requestId,
          member: { clusterId, id: self.id },
          nodeName: self.nodeName,
          incarnation: self.incarnation,
          encryption: "ready" as const,
          epoch: 0,
          epochTakenBy: undefined,
          softwareVersion: "0.1.0",
          pin: pinOf(self.id),
          formats: Formats.own,
          proofs: proofs.map(({ keyId, proof }) => ({ keyId, proof: forged(Buffer.from(proof)) }))
        }))
    }))
  )

/** Returns the result of the gate on a leader with these members. */
const checked = (
  changes: ReadonlyArray<ReturnType<typeof joined>>,
  forged: (proof: Buffer) => Buffer = (proof) => proof
) => {
  const members = changes.reduce(
    (before, change) => Members.apply(before, change).members,
    Members.empty
  )
  return withGate(members, (gate) => gate.check, forged)
}

const withGate = <A, E>(
  members: Members.Members,
  question: (gate: CapabilityGate["Service"]) => Effect.Effect<A, E>,
  forged: (proof: Buffer) => Buffer = (proof) => proof,
  isMembershipPending = () => false
) => {
  const services = Layer.mergeAll(
    Layer.succeed(AppliedState, { members } as AppliedState["Service"]),
    Layer.succeed(Sidecar, {
      follow: () => {},
      state: () => SidecarState.initial(clusterId),
      registry: () => WriterRegistry.empty
    }),
    Layer.succeed(Boot, { clusterId, memberId: self.id } as Boot["Service"]),
    Layer.succeed(RaftEngine, { isMembershipPending } as RaftEngine["Service"]),
    NodeConfigLive.layer({}),
    MemberChallengeSocket.layer,
    csprng(1),
    Layer.provideMerge(capability(forged), Layer.provide(KeystoreLive.layer, [csprng(2), kek()]))
  )
  return Effect.flatMap(CapabilityGate, question).pipe(
    Effect.provide(Layer.provide(CapabilityGateLive.layer, services)),
    Effect.exit
  )
}

describe("the leader's check that all members support encryption (the capability gate) (SPEC §14)", () => {
  it.live("passes if the only member proves that it can decrypt the DEKs", () =>
    Effect.map(checked([joined("addVoter", self)]), (exit) => expect(exit._tag).toBe("Success"))
  )

  it.effect("does not pass while a membership change is pending", () =>
    Effect.gen(function* () {
      const { members } = Members.apply(Members.empty, joined("addVoter", self))
      const isPending = () => true
      const exit = yield* inTime(withGate(members, (gate) => gate.check, undefined, isPending))
      expect(yield* Effect.flip(exit)).toMatchObject({ _tag: "MembershipChangeInProgress" })
    })
  )

  it.live("includes learners, and fails if a learner is unreachable", () =>
    Effect.gen(function* () {
      const exit = yield* checked([joined("addVoter", self), joined("addLearner", learner)])
      const refusal = yield* Effect.flip(exit)
      expect(refusal).toMatchObject({
        _tag: "CapabilityCheckFailed",
        nodes: [{ nodeName: "n2", reason: { _tag: "Unreachable" } }]
      })
    })
  )

  it.effect(
    "does not count a slow DNS lookup against the time-out for reaching a node without a pin",
    () =>
      Effect.gen(function* () {
        const names = yield* nameServer
        const { port, sockets } = yield* rogue((socket) => socket.resume().end())
        const named = member(2, { host: "n2.test", port })
        const check = yield* checked([joined("addVoter", self), joined("addLearner", named)]).pipe(
          names.provide,
          Effect.provide(Logger.layer([])),
          Effect.forkChild
        )
        yield* names.answerAfter(5_000, "127.0.0.1")
        yield* Fiber.join(check)
        expect([sockets.length > 0, names.hosts]).toEqual([true, ["n2.test"]])
      })
  )

  it.live(
    "accepts the stored pin of an unreachable member for an upgrade only if that member is known to support the new format level",
    () =>
      Effect.gen(function* () {
        const away: Member = { ...learner, pin: pinOf(2) }
        const byId = new Map([self, away].map((row) => [row.id, row]))
        const pins = (level: number, wanted: number) =>
          withGate({ ...Members.empty, byId, level }, (gate) => gate.pins(wanted))
        const known = new Map([self, away].map(({ id }) => [id, pinOf(id)]))
        expect(yield* yield* pins(5, 6)).toEqual(known)
        const refused = { nodes: [{ nodeName: "n2", reason: { _tag: "Unreachable" } }] }
        expect(yield* Effect.flip(yield* pins(1, 6))).toMatchObject(refused)
        expect(yield* Effect.flip(yield* pins(9, 10))).toMatchObject(refused)
      })
  )

  it.live(
    "fails with ProofWrong if one bit is flipped in a member's proof that it can decrypt the DEKs",
    () =>
      Effect.gen(function* () {
        const forge = (proof: Buffer) =>
          Buffer.from(proof.map((byte, at) => byte ^ (at === 31 ? 1 : 0)))
        const refusal = yield* Effect.flip(yield* checked([joined("addVoter", self)], forge))
        expect(refusal).toMatchObject({
          _tag: "CapabilityCheckFailed",
          nodes: [{ nodeName: "n1", reason: { _tag: "ProofWrong" } }]
        })
      })
  )
})

/**
 * Starts three nodes in phase 1. `liar` is a former leader, so its epoch 1 is registered. `lie` overrides its
 * answers from then on, and `leader` is the node that asks.
 */
const withLiar = Effect.gen(function* () {
  const lies = new Map<string, Partial<CapabilityAnswer>>()
  const lying = (name: string) =>
    swap(Capability, (honest) => ({
      answer: (challenge) =>
        Effect.map(honest.answer(challenge), (answer) => ({ ...answer, ...lies.get(name) }))
    }))
  const {
    at,
    cluster,
    followers,
    leader: liar
  } = yield* elected({ swaps: (name) => [lying(name)] })
  yield* inTime(at(liar, enableStorage))
  const [leader] = followers
  yield* inTime(cluster.engine(liar).transferLeadership(cluster.memberId(leader)))
  yield* until(() => cluster.readyLeader() === leader)
  yield* inTime(cluster.engine(leader).sealingReady)
  const lie = (falseAnswer: Partial<CapabilityAnswer>) => lies.set(liar, falseAnswer)
  return {
    cluster,
    leader,
    liar,
    lie,
    ask: inTime(at(leader, cutOver)),
    statusOf: at(leader, status)
  }
})

const another = "f".repeat(32) as OpeningId
const older = new Map([...Formats.own, [6, 1]])

describe("a cutover fails with CapabilityCheckFailed, names the member and proposes nothing", () => {
  it.effect.each<readonly [string, Partial<CapabilityAnswer>, CapabilityReason]>([
    [
      "a local epoch below the registered one",
      { epoch: 0, epochTakenBy: undefined },
      { _tag: "EpochBelowRegistry", epoch: 0, registered: 1 }
    ],
    [
      "the registered epoch, used by another start",
      { epochTakenBy: another },
      { _tag: "EpochBelowRegistry", epoch: 1, registered: 1 }
    ],
    [
      "a local epoch out of range",
      { epoch: 0x1_0000 },
      { _tag: "LocalEpochOutOfRange", epoch: 65_536 }
    ],
    [
      "no local epoch left",
      { epoch: 0xffff, epochTakenBy: undefined },
      { _tag: "EpochExhausted", epoch: 65_535 }
    ],
    [
      "support for only an older snapshot format",
      { formats: older },
      { _tag: "FormatTooOld", format: "snapshot header", needed: 2, understood: 1 }
    ]
  ])(
    "if a member's answer to the capability check is unacceptable: %s",
    ([, falseAnswer, reason]) =>
      Effect.gen(function* () {
        const { ask, cluster, leader, liar, lie, statusOf } = yield* withLiar
        const { lastIndex } = cluster.engine(leader).status()
        lie(falseAnswer)
        expect(yield* Effect.flip(ask)).toMatchObject({
          _tag: "CapabilityCheckFailed",
          nodes: [{ nodeName: liar, reason }]
        })
        expect(cluster.engine(leader).status().lastIndex).toBe(lastIndex)
        expect(yield* statusOf).toMatchObject({ phase: 1, isBarrierClosed: false })
        // The lie was the only cause of the failure.
        lie({})
        yield* ask
        expect(yield* statusOf).toMatchObject({ phase: 2, isBarrierClosed: false })
      })
  )
})

describe("the gate of a cutover", () => {
  type Proofs = CapabilityAnswer["proofs"]

  /** A cluster in phase 1. `forge` replaces the proofs of one follower from then on. */
  const withForger = Effect.gen(function* () {
    const forgeries = new Map<string, (proofs: Proofs, challenge: Challenge) => Proofs>()
    const forging = (name: string) =>
      swap(Capability, (honest) => ({
        answer: (challenge) =>
          Effect.map(honest.answer(challenge), (answer) => ({
            ...answer,
            proofs: forgeries.get(name)?.(answer.proofs, challenge) ?? answer.proofs
          }))
      }))
    const { at, cluster, followers, leader } = yield* elected({ swaps: (name) => [forging(name)] })
    yield* inTime(at(leader, enableStorage))
    const check = Effect.flatMap(CapabilityGate, (gate) => gate.check)
    return {
      check: inTime(cluster.on(leader, check)),
      forge: forgeries.set.bind(forgeries, followers[0])
    }
  })
  const refusal = { nodes: [{ reason: { _tag: "ProofWrong" } }] }

  it.effect.each(["storage", "raft"])(
    "refuses a member if only its proof of the %s key is wrong",
    (purpose) =>
      Effect.gen(function* () {
        const { check, forge } = yield* withForger
        forge((proofs, { keys }) => {
          const keyId = keys.find((key) => key.purpose === purpose)?.id
          return proofs.map((each) =>
            each.keyId === keyId ? { keyId, proof: Buffer.alloc(32) } : each
          )
        })
        expect(yield* Effect.flip(check)).toMatchObject(refusal)
      })
  )

  it.effect("refuses a member that repeats the proofs of an earlier challenge", () =>
    Effect.gen(function* () {
      const { check, forge } = yield* withForger
      let first: Proofs | undefined
      forge((proofs) => {
        first ??= proofs
        return first
      })
      yield* check
      expect(yield* Effect.flip(check)).toMatchObject(refusal)
    })
  )
})

type Store = Keystore["Service"]
type Ask = MemberChallenge["Service"]["ask"]

/** Builds the gate of n1 over a scripted n2, which answers honestly until a test changes `world`. */
const scripted = Effect.fnUntraced(function* (ownKeystore = (store: Store): Store => store) {
  const built = yield* Layer.build(Layer.provide(KeystoreLive.layer, [csprng(2), kek()]))
  const store = Context.get(built, Keystore)
  const world = {
    members: { ...Members.empty, byId: new Map([self, learner].map((row) => [row.id, row])) },
    sidecar: SidecarState.initial(clusterId),
    registry: WriterRegistry.empty,
    isMembershipPending: false,
    otherKeystore: store,
    reply: (honest: ReturnType<Ask>, _: Challenge): ReturnType<Ask> => honest
  }
  const challenges: Array<Challenge> = []
  const answering = (keystore: Store, node: Parameters<Ask>[0]) =>
    CapabilityLive.answering(keystore, {
      ...node,
      member: node.memberId && { clusterId, id: node.memberId },
      newestEpoch: () => ({ epoch: 0, takenBy: undefined }),
      pin: () => pinOf(node.memberId ?? 3)
    })
  const lookups: Array<unknown> = []
  const resolve: NonNullable<MemberChallenge["Service"]["resolve"]> = (address) =>
    Effect.as(
      Effect.sync(() => lookups.push(address)),
      address
    )
  const ask: Ask = (node, challenge) => {
    challenges.push(challenge)
    return world.reply(answering(world.otherKeystore, node).answer(challenge), challenge)
  }
  const isMembershipPending = () => world.isMembershipPending
  const services = Layer.mergeAll(
    Layer.succeed(AppliedState, world as unknown as AppliedState["Service"]),
    Layer.succeed(Sidecar, {
      follow: () => {},
      state: () => world.sidecar,
      registry: () => world.registry
    }),
    Layer.succeed(Boot, { clusterId, memberId: self.id } as Boot["Service"]),
    Layer.succeed(RaftEngine, { isMembershipPending } as RaftEngine["Service"]),
    Layer.succeed(MemberChallenge, { ask, resolve }),
    Layer.succeed(Capability, answering(store, { ...self, memberId: self.id })),
    Layer.succeed(Keystore, ownKeystore(store)),
    NodeConfigLive.layer({}),
    csprng(1)
  )
  const gate = yield* Effect.provide(
    CapabilityGate,
    Layer.provide(CapabilityGateLive.layer, services)
  )
  const drawKey = Effect.fnUntraced(function* (purpose: "raft" | "storage") {
    const { keyId: id, wrapped } = yield* store.draw({ purpose, clusterId, taken: new Set() })
    return { id, purpose, clusterId, wrapped, createdIndex: 1 as LogIndex }
  })
  /** Gives the cluster two active DEKs and an older DEK. */
  const addKeys = Effect.fnUntraced(function* (rewrappedIndex: number) {
    const keys = yield* Effect.forEach(["storage", "storage", "raft"] as const, drawKey)
    const active = { storage: keys[1]!.id, raft: keys[2]!.id }
    world.sidecar = { ...world.sidecar, keys, active, rewrappedIndex: rewrappedIndex as LogIndex }
    return keys.map(({ id }) => id)
  })
  const probeCount = () => challenges.filter(({ keys }) => SourceProbe.isProbe(keys)).length
  return { addKeys, challenges, gate, lookups, probeCount, store, world }
})

const newcomer = { ...member(3, undefined), memberId: undefined }
const withoutSlots = ({ slots: _, ...store }: Store): Store => store
const withChangedSource = (store: Store): Store => ({
  ...store,
  proveFromSource: () => Effect.succeed([])
})
const claiming = (claims: Partial<CapabilityAnswer>) => (honest: ReturnType<Ask>) =>
  Effect.map(honest, (answer) => ({ ...answer, ...claims }))

describe("the gate's check of a single node", () => {
  it.effect("asks only for the active DEKs, and refuses a node that lacks them", () =>
    Effect.gen(function* () {
      const { addKeys, gate, world } = yield* scripted()
      const keyIds = (yield* addKeys(0)).slice(1)
      yield* gate.checkNode(newcomer)
      world.reply = claiming({ proofs: [] })
      const { reason } = yield* Effect.flip(gate.checkNode(newcomer))
      expect(reason).toEqual({ _tag: "KeyNotHeld", keyIds })
    })
  )

  it.effect("refuses a newcomer whose KEK source has no slot, once the KEKs have changed", () =>
    Effect.gen(function* () {
      const { addKeys, gate, store, world } = yield* scripted()
      world.otherKeystore = withChangedSource(store)
      yield* addKeys(0)
      yield* gate.checkNode(newcomer)
      const keyIds = yield* addKeys(5)
      const { reason } = yield* Effect.flip(gate.checkNode(newcomer))
      expect(reason).toEqual({ _tag: "KeyNotHeld", keyIds })
      yield* gate.checkNode({ ...learner, memberId: learner.id })
    })
  )

  it.effect("looks up the node's address only if the node has an address and no pin", () =>
    Effect.gen(function* () {
      const { gate, lookups } = yield* scripted()
      const { address } = learner
      yield* gate.checkNode(newcomer)
      yield* gate.checkNode({ ...newcomer, address, pin: pinOf(3) })
      yield* gate.checkNode({ ...newcomer, address })
      expect(lookups).toEqual([address])
    })
  )

  it.effect("compares the node's epoch with its registration for the raft DEK", () =>
    Effect.gen(function* () {
      const { addKeys, gate, world } = yield* scripted()
      const keyId = (yield* addKeys(0))[2]!
      const registration = { ...newcomer, keyId, epoch: 1 as LocalEpoch, openingId: another }
      world.registry = WriterRegistry.register(world.registry, registration).registry
      const { reason } = yield* Effect.flip(gate.checkNode(newcomer))
      expect(reason).toEqual({ _tag: "EpochBelowRegistry", epoch: 0, registered: 1 })
    })
  )

  it.effect("waits for the answer to an ordinary challenge only for the usual time", () =>
    Effect.gen(function* () {
      const { gate, world } = yield* scripted()
      world.reply = (honest, { keys }) => (keys.length === 0 ? honest : Effect.never)
      const check = yield* Effect.forkChild(Effect.flip(gate.checkNode(newcomer)), {
        startImmediately: true
      })
      yield* TestClock.adjust(SourceProbe.sourceMillisMax - 1)
      expect(check.pollUnsafe()).toMatchObject({ value: { reason: { detail: "silent" } } })
    })
  )

  it.effect("admits a newcomer that does not answer the probe of its KEK source", () =>
    Effect.gen(function* () {
      const { addKeys, gate, probeCount, world } = yield* scripted()
      yield* addKeys(5)
      world.reply = (honest, { keys }) =>
        SourceProbe.isProbe(keys) ? Effect.fail("silent") : honest
      yield* gate.checkNode(newcomer)
      expect(probeCount()).toBe(1)
    })
  )
})

describe("the gate's check of the members' KEK sources", () => {
  it.effect("sends no probe if the keystore has no slots", () =>
    Effect.gen(function* () {
      const { addKeys, gate, probeCount } = yield* scripted(withoutSlots)
      expect(yield* Effect.isSuccess(gate.checkSources)).toBe(true)
      yield* addKeys(5)
      yield* gate.checkNode(newcomer)
      expect(probeCount()).toBe(0)
    })
  )

  it.effect("sends no probe once the cluster has DEKs", () =>
    Effect.gen(function* () {
      const { addKeys, gate, probeCount } = yield* scripted()
      yield* addKeys(0)
      yield* gate.checkSources
      expect(probeCount()).toBe(0)
    })
  )

  it.effect("refuses a follower whose source fails", () =>
    Effect.gen(function* () {
      const { gate, world } = yield* scripted()
      world.reply = claiming({ softwareVersion: "2.0.0", encryption: "withoutKek", proofs: [] })
      expect((yield* Effect.flip(gate.checkSources)).nodes).toEqual([
        { nodeName: "n2", reason: { _tag: "KekMissing", problem: "sourceFails" } }
      ])
    })
  )

  it.effect("refuses a silent member before the time that its source may take", () =>
    Effect.gen(function* () {
      const { gate, world } = yield* scripted()
      world.reply = () => Effect.never
      const check = yield* Effect.forkChild(Effect.flip(gate.checkSources), {
        startImmediately: true
      })
      yield* TestClock.adjust(SourceProbe.sourceMillisMax - 1)
      expect(check.pollUnsafe()).toMatchObject({
        value: { nodes: [{ nodeName: "n2", reason: { _tag: "Unreachable" } }] }
      })
    })
  )

  it.effect("accepts the proof of a keystore that cannot read its source", () =>
    Effect.gen(function* () {
      const { gate, store, world } = yield* scripted()
      const { proveFromSource: _, ...simple } = store
      world.otherKeystore = simple
      expect(yield* Effect.isSuccess(gate.checkSources)).toBe(true)
    })
  )

  it.effect("learns from a probe that a member runs without a KEK source", () =>
    Effect.gen(function* () {
      const { gate, store, world } = yield* scripted()
      const layer = Layer.provide(Layer.fresh(KeystoreLive.layer), [
        csprng(3),
        KekProviderNone.layer
      ])
      world.otherKeystore = yield* Effect.provide(Keystore, layer)
      const slots = store.slots!
      const probe = slots.probe(clusterId, new Set(), slots.of(Buffer.alloc(1)).slots)
      expect((yield* gate.surveyOf([probe]))[1]?.reason).toEqual({ _tag: "EncryptionOff" })
    })
  )
})

describe("the gate's requests for pins", () => {
  it.effect("take one challenge, and refuse an answer from another node", () =>
    Effect.gen(function* () {
      const { challenges, gate, world } = yield* scripted()
      const answers: Array<CapabilityAnswer> = []
      world.reply = (honest) =>
        Effect.tap(honest, (answer) => Effect.sync(() => answers.push(answer)))
      expect(yield* gate.pinOf(newcomer)).toBe(pinOf(3))
      expect(answers.map((answer) => "pin" in answer)).toEqual([true])
      world.reply = claiming({ nodeName: self.nodeName })
      expect((yield* Effect.flip(gate.pinOf(newcomer))).reason._tag).toBe("WrongIdentity")
      expect(challenges.map(({ asksPin }) => asksPin)).toEqual([true, true])
    })
  )

  it.effect("fail while a membership change is pending", () =>
    Effect.gen(function* () {
      const { gate, world } = yield* scripted()
      world.isMembershipPending = true
      const refusal = yield* inTime(Effect.flip(gate.pins(Level.memberPins)))
      expect(refusal._tag).toBe("MembershipChangeInProgress")
    })
  )

  it.effect("keep a stored pin that differs from the answer only once node keys are sealed", () =>
    Effect.gen(function* () {
      const { gate, world } = yield* scripted()
      world.members.byId.set(learner.id, { ...learner, pin: pinOf(9) })
      const pinAt = (level: number) => {
        world.members = { ...world.members, level }
        return Effect.map(gate.pins(level), (pins) => pins.get(learner.id))
      }
      expect(yield* pinAt(Level.memberPins)).toBe(pinOf(2))
      expect(yield* pinAt(Level.sealedNodeKeys)).toBe(pinOf(9))
    })
  )
})
