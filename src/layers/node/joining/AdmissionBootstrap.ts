/**
 * Founds a cluster from several new nodes (SPEC §3, §15). The first node in the `--bootstrap` list is the
 * founder. It waits until every other node has introduced itself, and then generates the cluster id. The
 * other nodes keep introducing themselves to the founder until they are admitted.
 *
 * The same bootstrap list can never create two clusters. After founding a cluster, the founder stores that
 * fact on disk. Even if that disk is wiped, the founder cannot create a second cluster. It would need a new
 * introduction from every other node, but a node that is already a member never sends an introduction. The
 * wiped founder either gets an answer from its old cluster or keeps waiting.
 * Proof: `test/layers/node/joining/Admission.test.ts`, `test/domain/membership/members/Founding.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import type { ClusterId, NodeName } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as FounderCapabilities from "../../../domain/membership/members/FounderCapabilities.ts"
import * as Founding from "../../../domain/membership/members/Founding.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import * as BootstrapList from "../../../domain/replication/peer/BootstrapList.ts"
import type { Introduction } from "../../../domain/replication/peer/Introduction.ts"
import type { JoinKey } from "../../../domain/replication/peer/JoinSecret.ts"
import * as JoinSecret from "../../../domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as PinTable from "../../../domain/replication/peer/PinTable.ts"
import { version } from "../../../domain/Version.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { LevelLimit } from "../../../services/membership/LevelLimit.ts"
import { Admission, type Admitted } from "../../../services/node/Admission.ts"
import { BeginsSealed } from "../../../services/node/BeginsSealed.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as IntroductionHandler from "../../replication/peer/IntroductionHandler.ts"
import * as Listener from "../../replication/peer/Listener.ts"
import type { PeerSocket } from "../../replication/peer/Socket.ts"
import * as AdmissionRetry from "./AdmissionRetry.ts"
import * as IntroductionDial from "./IntroductionDial.ts"

export interface Options {
  readonly list: BootstrapList.BootstrapList
  /** The name of this node, which must be in the list. */
  readonly own: NodeName
  /** The address to listen on, if it differs from the address in the list. */
  readonly listen?: Endpoint.Endpoint | undefined
  readonly hasKek: boolean
  /**
   * The signing key that is derived from the shared founding secret. Without a secret, all nodes must run on
   * one machine.
   */
  readonly key?: JoinKey | undefined
}

/**
 * The key that signs introductions when nodes on one machine found a cluster without a secret. Anyone can
 * compute this key, so it authenticates nothing. A signing key is still needed, because only signed
 * introductions let the nodes exchange their public keys.
 */
const openKey = JoinSecret.make(Buffer.alloc(NodeKey.seedBytes)).key

/**
 * The options, plus this node's highest supported level, the id of its KEK, and whether it has a key pair.
 */
interface ResolvedOptions extends Options {
  readonly ability: FounderCapabilities.FounderCapabilities
  /** Whether the node has its own key pair, with which it identifies itself to peers. */
  readonly hasKey: boolean
}

const abilityOf = Effect.gen(function* () {
  const slots = Option.getOrUndefined(yield* Effect.serviceOption(Keystore))?.slots
  // Get the slot (name and public key) of the KEK that this node started with. `slots.of` normally takes a
  // wrapped data key, but none exists yet. Passing a dummy byte makes `slots.of` return the slot of the
  // start-up KEK.
  const [ownSlot] = slots?.of(new Uint8Array(1)).slots ?? []
  return {
    level: yield* LevelLimit,
    kekId: ownSlot && FounderCapabilities.kekIdOf(ownSlot.publicKey)
  }
})

const make = Effect.fnUntraced(function* (baseOptions: Options) {
  const context = yield* Effect.context<Csprng | NodeConfig | Telemetry>()
  const { list, own } = baseOptions
  const hasKey = Option.isSome(yield* Effect.serviceOption(NodeIdentity))
  const options = { ...baseOptions, hasKey, ability: yield* abilityOf }
  const refusal = BootstrapList.refusalOf(list, own)
  if (refusal !== undefined) return yield* refusal
  const admit = list[0]?.nodeName === own ? foundCluster : follow
  return Admission.of({ admit: (node) => Effect.provideContext(admit(options, node), context) })
})

const introductionOf = (
  { ability, hasKek, hasKey, list, own }: ResolvedOptions,
  node: WriterIdentity
): Introduction => {
  const entry = list.find(({ nodeName }) => nodeName === own)
  invariant(entry !== undefined, "a founding node must be in its own bootstrap list")
  const { incarnation, nodeName } = node
  const { address } = entry
  const listDigest = BootstrapList.digestOf(list)
  const softwareVersion = hasKey ? FounderCapabilities.format(version, ability) : version
  return { nodeName, incarnation, address, listDigest, hasKek, softwareVersion }
}

/** Introduces this node to the founder until the cluster exists. */
const follow = Effect.fnUntraced(function* (options: ResolvedOptions, node: WriterIdentity) {
  const reportWaiting = yield* AdmissionRetry.makeWaitReporter
  const { address: founder, nodeName } = options.list[0]!
  const introduction = introductionOf(options, node)
  const attempt = Effect.gen(function* () {
    const answer = yield* introduce(founder, introduction, options)
    if (answer._tag === "Refused") return yield* AdmissionRetry.refused(founder, answer.reason)
    if (answer._tag === "Waiting") {
      const why =
        answer.why ??
        `the founder ${nodeName} (${Endpoint.format(founder)}) is waiting for other nodes`
      reportWaiting(why)
    }
    return answer._tag === "Admitted" ? answer : undefined
  })
  const { clusterId, memberId, pins } = yield* AdmissionRetry.until(
    Effect.catchTag(attempt, "PeerConnectionFailure", ({ message }) =>
      Effect.sync(() => reportWaiting(`the founder ${nodeName} is not reachable yet: ${message}`))
    )
  )
  return { clusterId, memberId, founding: undefined, pins }
})

/**
 * Sends one introduction. If the operator gave no founding secret, a failed attempt is repeated in plaintext,
 * because a node stops accepting `openKey` once it is a member.
 */
const introduce = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  introduction: Introduction,
  { hasKey, key }: ResolvedOptions
) {
  if (key !== undefined) return yield* IntroductionDial.introduce(address, introduction, { key })
  const introducePlain = IntroductionDial.introduce(address, introduction)
  if (!hasKey) return yield* introducePlain
  const introduceWithProof = IntroductionDial.introduce(address, introduction, { key: openKey })
  return yield* Effect.catchTag(introduceWithProof, "PeerConnectionFailure", () => introducePlain)
})

/**
 * Runs on the founder. Waits until all other listed nodes have introduced themselves. Meanwhile, checks
 * whether any listed node already belongs to a cluster.
 */
const foundCluster = (options: ResolvedOptions, node: WriterIdentity) =>
  Effect.raceFirst(collect(options, node), probeOthers(options, node))

const collect = Effect.fnUntraced(function* (options: ResolvedOptions, node: WriterIdentity) {
  const csprng = yield* Csprng
  const reportWaiting = yield* AdmissionRetry.makeWaitReporter
  const complete = yield* Deferred.make<ReadonlyArray<Member>>()
  const reportRefusal = yield* makeReportRefusal
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const isSealed = yield* BeginsSealed
  const { ability } = options
  let founding = Founding.begin(options.list, { ...node, pin: identity?.pin, ability })
  const conflict = () => (isSealed ? Founding.kekConflict(founding) : undefined)
  const checkProgress = () => {
    const voters = Founding.voters(founding)
    const missing = Founding.missing(founding)
    const why = conflict()
    if (why !== undefined) reportWaiting(why)
    else if (voters !== undefined) Deferred.doneUnsafe(complete, Effect.succeed(voters))
    else reportWaiting(`waiting for these nodes before creating the cluster: ${missing.join(", ")}`)
  }
  const answer = (introduction: Introduction): AdmissionAnswer.AdmissionAnswer => {
    const { answer, founding: next } = Founding.introduce(founding, introduction)
    founding = next
    if (answer._tag === "Refused") reportRefusal(introduction.nodeName, answer.reason)
    checkProgress()
    const why = conflict()
    return answer._tag === "Waiting" && why !== undefined ? { ...answer, why } : answer
  }
  const { address } = introductionOf(options, node)
  yield* Listener.listen(
    options.listen ?? address,
    yield* makeAccept(doorOf(options, answer), identity),
    () => options.key !== undefined
  )
  checkProgress()
  const voters = yield* Deferred.await(complete)
  const clusterId = csprng.bytes(16).toString("hex") as ClusterId
  const pins = PinTable.of(voters)
  const admitted: Admitted = {
    clusterId,
    memberId: voters[0]!.id,
    founding: voters,
    level: Founding.levelOf(founding, ability.level),
    pins: pins.size === 0 ? undefined : pins
  }
  return admitted
}, Effect.scoped)

/** Returns a function that reports refused introductions, once for each reason. */
const makeReportRefusal = Effect.gen(function* () {
  const { report } = yield* Telemetry
  const reportedReasons = new Set<string>()
  return (name: string, reason: AdmissionAnswer.AdmissionRefusedReason) => {
    // An unknown node can claim any name, so report once per reason instead of once per name.
    if (reportedReasons.has(reason)) return
    reportedReasons.add(reason)
    report({ _tag: "IntroductionRefused", name, reason, detail: AdmissionAnswer.refusals[reason] })
  }
})

/**
 * Builds the handlers with which the founder answers introductions. If the founder has a secret, it answers
 * only introductions that are signed with that secret.
 */
const doorOf = (
  { key }: Options,
  answer: NonNullable<IntroductionHandler.IntroductionHandlers["answer"]>
) => {
  const foundingKey = key ?? openKey
  const answerProven: IntroductionHandler.IntroductionHandlers["answerProven"] = (
    introduction,
    by
  ) =>
    by.equals(NodeKey.publicOf(foundingKey))
      ? { answer: answer(introduction), key: foundingKey }
      : undefined
  return key === undefined ? { answer, answerProven } : { answerProven }
}

/**
 * Builds the connection handler of the founder's peer port. Until the cluster exists, the port serves only
 * introductions.
 */
const makeAccept = Effect.fnUntraced(function* (
  door: IntroductionHandler.IntroductionHandlers,
  identity: NodeIdentity["Service"] | undefined
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  return (socket: PeerSocket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first
      const answer = frame && IntroductionHandler.answerTo(frame, socket, door, identity)
      if (answer === undefined) return
      socket.endWith(answer.type, answer.body)
      yield* socket.closed
    }).pipe(RunningClock.timeout(peerConnectTimeoutMillis), Effect.ignore)
})

/**
 * Checks that it is safe to found a cluster, by sending an introduction to each other listed node. Normally
 * no node answers, because a node that waits for the founder keeps its peer port closed. A node that does
 * answer is a second founder with a different list, or already belongs to a cluster.
 */
const probeOthers = Effect.fnUntraced(function* (options: ResolvedOptions, node: WriterIdentity) {
  const reportRefusal = yield* makeReportRefusal
  const reportWaiting = yield* AdmissionRetry.makeWaitReporter
  const introduction = introductionOf(options, node)
  const others = options.list.filter(({ nodeName }) => nodeName !== options.own)
  const ask = Effect.fnUntraced(function* ({ address, nodeName }: BootstrapList.Listed) {
    const answer = yield* introduce(address, introduction, options)
    if (answer._tag === "Waiting") return undefined
    if (answer._tag === "Admitted") {
      const { clusterId, memberId, pins } = answer
      return { clusterId, memberId, founding: undefined, pins }
    }
    // If the two nodes have different bootstrap lists, either list could be wrong. Keep waiting, so that only
    // the misconfigured node needs a restart. Every other refusal is fatal.
    if (answer.reason !== "otherBootstrapList") {
      return yield* AdmissionRetry.refused(address, answer.reason)
    }
    reportRefusal(nodeName, answer.reason)
    return undefined
  })
  return yield* AdmissionRetry.until(
    Effect.gen(function* () {
      for (const other of others) {
        const answer = yield* Effect.catchTag(ask(other), "PeerConnectionFailure", (failure) =>
          // Report only a failure during the greeting. A failure to connect is normal, because a node that
          // waits for the founder keeps its peer port closed.
          Effect.sync(() =>
            failure.operation === "greet" ? reportWaiting(failure.message) : undefined
          )
        )
        if (answer !== undefined) return answer
      }
      return undefined
    })
  )
})

/** If the bootstrap list is invalid, the layer fails with `BootstrapListRefused` before it opens anything. */
export const layer = (options: Options) => Layer.effect(Admission, make(options))
