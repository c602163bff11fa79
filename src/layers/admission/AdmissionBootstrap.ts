/**
 * New directories found a cluster together (SPEC §3, §15). The first of the list is the founder: it
 * waits until each of the others has introduced itself, and then draws the cluster. The others
 * introduce themselves to it until they are admitted.
 *
 * What must never happen: two clusters out of one list. The founder founds once in the life of its
 * directory, durably (the opening sees to that), and needs every other node for it; whoever is admitted
 * introduces itself no more. So a founder that was wiped is told by the cluster it has founded, or waits.
 * Proof: `test/layers/admission/Admission.test.ts`, `test/domain/members/Founding.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { WriterIdentity } from "../../domain/encryption/WriterIdentity.ts"
import type { ClusterId, NodeName } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as FounderAbility from "../../domain/members/FounderAbility.ts"
import * as Founding from "../../domain/members/Founding.ts"
import type { Member } from "../../domain/members/Member.ts"
import * as AdmissionAnswer from "../../domain/peer/AdmissionAnswer.ts"
import * as BootstrapList from "../../domain/peer/BootstrapList.ts"
import type { Introduction } from "../../domain/peer/Introduction.ts"
import type { JoinKey } from "../../domain/peer/JoinSecret.ts"
import * as JoinSecret from "../../domain/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as PinTable from "../../domain/peer/PinTable.ts"
import { version } from "../../domain/Version.ts"
import { LevelLimit } from "../../services/administration/LevelLimit.ts"
import {
  Admission,
  type AdmissionFailure,
  type Admitted
} from "../../services/admission/Admission.ts"
import { BeginsSealed } from "../../services/admission/BeginsSealed.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as PeerIntroduced from "../peer/Introduced.ts"
import * as PeerListener from "../peer/Listener.ts"
import type { PeerSocket } from "../peer/Socket.ts"
import * as IntroductionDial from "./IntroductionDial.ts"
import * as Wait from "./Wait.ts"

export interface Options {
  readonly list: BootstrapList.BootstrapList
  /** This node; it is in the list. */
  readonly own: NodeName
  /** Where it listens, if that is not what the list says. */
  readonly listen?: Endpoint.Endpoint | undefined
  readonly hasKek: boolean
  /** The key of the secret that all of them were given. Without it they trust each other, on one machine. */
  readonly key?: JoinKey | undefined
}

/** On one machine every node knows this secret. It makes the nodes show their keys, and proves nothing. */
const openKey = JoinSecret.make(Buffer.alloc(NodeKey.seedBytes)).key

/** With what its node can do. */
interface Able extends Options {
  readonly ability: FounderAbility.FounderAbility
  /** It can show a key. */
  readonly hasKey: boolean
}

const abilityOf = Effect.gen(function* () {
  const slots = Option.getOrUndefined(yield* Effect.serviceOption(Keystore))?.slots
  // Of bytes that name no KEK it knows the one that this node has started with.
  const [own] = slots?.of(new Uint8Array(1)).slots ?? []
  return { level: yield* LevelLimit, kekId: own && FounderAbility.kekIdOf(own.publicKey) }
})

const make = Effect.fnUntraced(function* (given: Options) {
  const context = yield* Effect.context<Csprng | NodeConfig | Telemetry>()
  const { list, own } = given
  const hasKey = Option.isSome(yield* Effect.serviceOption(NodeIdentity))
  const options = { ...given, hasKey, ability: yield* abilityOf }
  const refusal = BootstrapList.refusalOf(list, own)
  if (refusal !== undefined) return yield* refusal
  const [founder] = list
  return Admission.of({
    admit: (node) =>
      Effect.provideContext(
        Effect.suspend(
          (): Effect.Effect<Admitted, AdmissionFailure, Csprng | NodeConfig | Telemetry> =>
            founder?.nodeName === own ? found(options, node) : follow(options, node)
        ),
        context
      )
  })
})

const introductionOf = (
  { ability, hasKek, hasKey, list, own }: Able,
  node: WriterIdentity
): Introduction => {
  const listed = list.find(({ nodeName }) => nodeName === own)
  invariant(listed !== undefined, "a node that bootstraps is in its list")
  const { incarnation, nodeName } = node
  const { address } = listed
  const listDigest = BootstrapList.digestOf(list)
  const softwareVersion = hasKey ? FounderAbility.format(version, ability) : version
  return { nodeName, incarnation, address, listDigest, hasKek, softwareVersion }
}

/** Introduces itself to the founder until there is a cluster. */
const follow = Effect.fnUntraced(function* (options: Able, node: WriterIdentity) {
  const tell = yield* Wait.makeTell
  const { address: founder, nodeName } = options.list[0]!
  const introduction = introductionOf(options, node)
  const asked = Effect.gen(function* () {
    const answer = yield* introduce(founder, introduction, options)
    if (answer._tag === "Refused") return yield* Wait.refused(founder, answer.reason)
    if (answer._tag === "Waiting") {
      const why =
        answer.why ?? `the founder ${nodeName} (${Endpoint.format(founder)}) waits for other nodes`
      tell(why)
    }
    return answer._tag === "Admitted" ? answer : undefined
  })
  const { clusterId, memberId, pins } = yield* Wait.until(
    Effect.catchTag(asked, "PeerConnectionFailure", ({ message }) =>
      Effect.sync(() => tell(`the founder ${nodeName} is not there yet: ${message}`))
    )
  )
  return { clusterId, memberId, founding: undefined, pins }
})

/** On one machine a founder of an earlier release answers only in plaintext. */
const introduce = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  introduction: Introduction,
  { hasKey, key }: Able
) {
  const plain = IntroductionDial.introduce(address, introduction)
  if (key === undefined && !hasKey) return yield* plain
  const proven = IntroductionDial.introduce(address, introduction, { key: key ?? openKey })
  if (key !== undefined) return yield* proven
  return yield* Effect.catchTag(proven, "PeerConnectionFailure", () => plain)
})

/** Waits for everybody, and asks meanwhile whether they have a cluster already. */
const found = (options: Able, node: WriterIdentity) =>
  Effect.raceFirst(collect(options, node), lookAround(options, node))

const collect = Effect.fnUntraced(function* (options: Able, node: WriterIdentity) {
  const csprng = yield* Csprng
  const tell = yield* Wait.makeTell
  const complete = yield* Deferred.make<ReadonlyArray<Member>>()
  const refused = yield* makeTellRefused
  const own = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const isSealed = yield* BeginsSealed
  const { ability } = options
  let founding = Founding.begin(options.list, { ...node, pin: own?.pin, ability })
  const conflict = () => (isSealed ? Founding.kekConflict(founding) : undefined)
  const look = () => {
    const voters = Founding.voters(founding)
    const missing = Founding.missing(founding)
    const why = conflict()
    if (why !== undefined) tell(why)
    else if (voters !== undefined) Deferred.doneUnsafe(complete, Effect.succeed(voters))
    else tell(`the cluster is founded once these are here: ${missing.join(", ")}`)
  }
  const answer = (introduction: Introduction): AdmissionAnswer.AdmissionAnswer => {
    const { answer, founding: next } = Founding.introduce(founding, introduction)
    founding = next
    if (answer._tag === "Refused") refused(introduction.nodeName, answer.reason)
    look()
    const why = conflict()
    return answer._tag === "Waiting" && why !== undefined ? { ...answer, why } : answer
  }
  const { address } = introductionOf(options, node)
  yield* PeerListener.listen(
    options.listen ?? address,
    yield* makeAccept(doorOf(options, answer), own)
  )
  look()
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

/** Who is refused is told about once for each reason. */
const makeTellRefused = Effect.gen(function* () {
  const { report } = yield* Telemetry
  const told = new Set<string>()
  return (name: string, reason: AdmissionAnswer.AdmissionRefusedReason) => {
    // Strangers choose their names; what is told of them is bounded by the reasons and the list.
    if (told.has(reason)) return
    told.add(reason)
    report({ _tag: "IntroductionRefused", name, reason, detail: AdmissionAnswer.refusals[reason] })
  }
})

/** Who has a secret answers nobody who has not. */
const doorOf = ({ key }: Options, answer: NonNullable<PeerIntroduced.Door["answer"]>) => {
  const known = key ?? openKey
  const answerProven: PeerIntroduced.Door["answerProven"] = (introduction, by) =>
    by.equals(NodeKey.publicOf(known)) ? { answer: answer(introduction), key: known } : undefined
  return key === undefined ? { answer, answerProven } : { answerProven }
}

/** Before there is a cluster only introductions are heard. */
const makeAccept = Effect.fnUntraced(function* (
  door: PeerIntroduced.Door,
  own: NodeIdentity["Service"] | undefined
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  return (socket: PeerSocket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first
      const answer = frame && PeerIntroduced.answerTo(frame, socket, door, own)
      if (answer === undefined) return
      socket.endWith(answer.type, answer.body)
      yield* socket.closed
    }).pipe(Effect.timeoutOption(peerConnectTimeoutMillis))
})

/**
 * A founder introduces itself to the others too. Those that wait for it do not listen; whoever answers is
 * another founder, whose list is another one, or a member of a cluster that this node may have founded
 * in an earlier life.
 */
const lookAround = Effect.fnUntraced(function* (options: Able, node: WriterIdentity) {
  const refused = yield* makeTellRefused
  const tell = yield* Wait.makeTell
  const introduction = introductionOf(options, node)
  const others = options.list.filter(({ nodeName }) => nodeName !== options.own)
  const ask = Effect.fnUntraced(function* ({ address, nodeName }: BootstrapList.Listed) {
    const answer = yield* introduce(address, introduction, options)
    if (answer._tag === "Waiting") return undefined
    if (answer._tag === "Admitted") {
      const { clusterId, memberId, pins } = answer
      return { clusterId, memberId, founding: undefined, pins }
    }
    // The other one mends its list, or this one does; the one with the right list can wait for it.
    if (answer.reason !== "otherBootstrapList") {
      return yield* Wait.refused(address, answer.reason)
    }
    refused(nodeName, answer.reason)
    return undefined
  })
  return yield* Wait.until(
    Effect.gen(function* () {
      for (const other of others) {
        const answer = yield* Effect.catchTag(ask(other), "PeerConnectionFailure", (failure) =>
          // Who waits for this node does not listen.
          Effect.sync(() => (failure.operation === "greet" ? tell(failure.message) : undefined))
        )
        if (answer !== undefined) return answer
      }
      return undefined
    })
  )
})

/** Fails with `BootstrapListRefused` before anything is opened. */
export const layer = (options: Options) => Layer.effect(Admission, make(options))
