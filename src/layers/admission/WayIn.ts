/**
 * What the settings of a node say about peers: the way into a cluster, and the peer address (SPEC §3, §15).
 * Refusals name them as the flags of `sealog serve` do. Everything that can be refused is, before anything
 * is opened. But a directory that was served before has its cluster, and a way into one is refused only if
 * it turns out that it has none.
 *
 * Proof: `test/e2e/ServePeers.test.ts`.
 */
import { existsSync } from "node:fs"
import { join as joinPath } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { NodeName } from "../../domain/Ids.ts"
import * as BootstrapList from "../../domain/peer/BootstrapList.ts"
import { AdmissionRefused } from "../../domain/peer/Errors.ts"
import type { Join } from "../../domain/peer/Join.ts"
import type { JoinKey } from "../../domain/peer/JoinSecret.ts"
import { Admission } from "../../services/admission/Admission.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as AdmissionAlone from "./AdmissionAlone.ts"
import * as AdmissionBootstrap from "./AdmissionBootstrap.ts"
import * as AdmissionJoin from "./AdmissionJoin.ts"
import * as FoundingSecret from "./FoundingSecret.ts"
import type * as PeerAddressLive from "./PeerAddressLive.ts"

/** A node founds a cluster with others, or joins one. */
export class TwoWaysIntoCluster extends Data.TaggedError("TwoWaysIntoCluster") {
  override get message() {
    return "--bootstrap and --join were both given; give --bootstrap to the nodes that found a cluster, and --join to one that is added to it"
  }
}

/** The members must be able to reach who joins. */
export class PeerListenMissing extends Data.TaggedError("PeerListenMissing") {
  override get message() {
    return "--join was given without --peer-listen; say where the other members will reach this node"
  }
}

/** It would wait for itself. */
export class JoinOfItself extends Data.TaggedError("JoinOfItself") {
  override get message() {
    return "--join names this node's own --peer-listen; name the peer address of a member"
  }
}

/** The list says where the others will dial. */
export class PeerListenNotListed extends Data.TaggedError("PeerListenNotListed")<{
  readonly given: string
  readonly listed: string
}> {
  override get message() {
    return `--peer-listen ${this.given} is not what --bootstrap says of this node (${this.listed}); leave it out, or mend the list on every node, or if that address is mapped to this one, say so with --peer-advertise ${this.listed}`
  }
}

/** Nobody can dial all interfaces. */
export class PeerAdvertiseMissing extends Data.TaggedError("PeerAdvertiseMissing")<{
  readonly listen: string
}> {
  override get message() {
    return `--peer-listen ${this.listen} is every address of this machine; say with --peer-advertise HOST:PORT at which of them the others reach it`
  }
}

/** Whoever answers there first would be believed. */
export class BootstrapSecretMissing extends Data.TaggedError("BootstrapSecretMissing")<{
  readonly address: string
}> {
  override get message() {
    return `--bootstrap names ${this.address}, which is reached from other machines; give every node the same --bootstrap-secret FILE, made by \`sealog secret generate\``
  }
}

/** It would found a cluster of its own. */
export class BootstrapMissing extends Data.TaggedError("BootstrapMissing") {
  override get message() {
    return "--bootstrap-secret was given without --bootstrap; give this node the list of those that found the cluster, as on the others"
  }
}

/** The others would dial themselves. */
export class PeerAddressLocal extends Data.TaggedError("PeerAddressLocal")<{
  readonly local: string
  readonly distant: string
}> {
  override get message() {
    return `${this.local} is reached from its own machine only, and ${this.distant} is on another one; name an address that all of them reach`
  }
}

/** The same of who joins. */
export class InvitationMissing extends Data.TaggedError("InvitationMissing")<{
  readonly address: string
}> {
  override get message() {
    return `--join was given an address only, and ${this.address} is reached from other machines; run \`sealog member invite\` on a member, and give --join what it prints`
  }
}

export interface PeerSettings {
  readonly directory: string
  readonly nodeName: NodeName
  readonly bootstrap: BootstrapList.BootstrapList | undefined
  readonly bootstrapSecret: string | undefined
  readonly join: Join | undefined
  readonly peerListen: Endpoint.Endpoint | undefined
  readonly peerAdvertise: Endpoint.Endpoint | undefined
  readonly hasKek: boolean
}

export interface Peers<E> {
  readonly admission: Layer.Layer<Admission, E, Csprng | Keystore | NodeConfig | Telemetry>
  readonly address: PeerAddressLive.Options
  readonly joinKey?: JoinKey | undefined
}

/** Where this node listens, and where the others reach it. */
interface Place {
  readonly listen: Endpoint.Endpoint | undefined
  readonly given: Endpoint.Endpoint | undefined
}

/** Why settings say of no way into a cluster, or of two. */
export type Refusal = Effect.Error<ReturnType<typeof peersOf>>

/** Beyond this machine nobody is believed without a proof. */
export const peersOf = Effect.fnUntraced(function* (settings: PeerSettings) {
  const { bootstrap, join, peerAdvertise, peerListen } = settings
  if (bootstrap !== undefined && join !== undefined) return yield* new TwoWaysIntoCluster()
  if (bootstrap === undefined && settings.bootstrapSecret !== undefined) {
    return yield* new BootstrapMissing()
  }
  const listen = peerListen && Endpoint.toBind(peerListen)
  const isEverywhere = listen !== undefined && Endpoint.isEveryInterface(listen)
  const advertised = peerAdvertise && Endpoint.toBind(peerAdvertise)
  const given = advertised ?? (isEverywhere ? undefined : listen)
  const place = { listen, given }
  if (bootstrap !== undefined) return yield* founding(settings, bootstrap, place)
  if (isEverywhere && given === undefined) {
    return yield* new PeerAdvertiseMissing({ listen: Endpoint.format(listen) })
  }
  if (join !== undefined) return yield* joining(settings, join, place)
  return { admission: AdmissionAlone.layer({ address: given, isPinned: true }), address: place }
})

/** For a directory that may belong to a cluster, which has no use for a way into one. */
const refusedIfAsked = (failure: AdmissionRefused) =>
  Layer.succeed(Admission, Admission.of({ admit: () => Effect.fail(failure) }))

/** A node was started in it before, and has its cluster most likely. */
const isBegun = (directory: string): boolean => existsSync(joinPath(directory, "log"))

/** One that is reached from other machines, if there is one; then all have to be. */
const distantOf = (addresses: ReadonlyArray<Endpoint.Endpoint>) => {
  const local = addresses.find(Endpoint.isLoopback)
  const distant = addresses.find((address) => !Endpoint.isLoopback(address))
  return local === undefined || distant === undefined
    ? Effect.succeed(distant)
    : Effect.fail(
        new PeerAddressLocal({ local: Endpoint.format(local), distant: Endpoint.format(distant) })
      )
}

const founding = Effect.fnUntraced(function* (
  { bootstrapSecret, directory, hasKek, nodeName: own }: PeerSettings,
  list: BootstrapList.BootstrapList,
  { given, listen }: Place
) {
  const refusal = BootstrapList.refusalOf(list, own)
  const listed = list.find(({ nodeName }) => nodeName === own)?.address
  if (refusal !== undefined || listed === undefined) {
    if (!isBegun(directory)) return yield* refusal!
    const refused = new AdmissionRefused({ by: "--bootstrap", reason: refusal!.message })
    return { admission: refusedIfAsked(refused), address: { given, listen } }
  }
  if (given !== undefined && Endpoint.format(given) !== Endpoint.format(listed)) {
    const [asked, known] = [given, listed].map(Endpoint.format) as [string, string]
    return yield* new PeerListenNotListed({ given: asked, listed: known })
  }
  const distant = yield* distantOf(list.map(({ address }) => address))
  if (distant !== undefined && bootstrapSecret === undefined) {
    return yield* new BootstrapSecretMissing({ address: Endpoint.format(distant) })
  }
  const address = { given, listen, listed }
  const bootstrapping = { list, own, listen, hasKek }
  if (bootstrapSecret === undefined) {
    return { admission: AdmissionBootstrap.layer(bootstrapping), address }
  }
  const key = yield* Effect.result(FoundingSecret.read(bootstrapSecret))
  if (Result.isFailure(key)) {
    // Its time is over if the directory belongs to a cluster.
    return { admission: refusedIfAsked(key.failure), address }
  }
  const admission = AdmissionBootstrap.layer({ ...bootstrapping, key: key.success })
  return { admission, address, joinKey: key.success }
})

const joining = Effect.fnUntraced(function* (
  { directory, hasKek }: PeerSettings,
  { secret, target }: Join,
  { given, listen }: Place
) {
  if (given === undefined) return yield* new PeerListenMissing()
  const dialled = Endpoint.toBind(target)
  if (Endpoint.format(dialled) === Endpoint.format(given)) {
    const refusal = new JoinOfItself()
    if (!isBegun(directory)) return yield* refusal
    // All nodes of one template are told the same, and one of them has made the invitation.
    const refused = new AdmissionRefused({ by: "--join", reason: refusal.message })
    return { admission: refusedIfAsked(refused), address: { given, listen } }
  }
  const distant = yield* distantOf([dialled, given])
  if (distant !== undefined && secret === undefined) {
    return yield* new InvitationMissing({ address: Endpoint.format(distant) })
  }
  const admission = AdmissionJoin.layer({ target: dialled, address: given, listen, hasKek, secret })
  return { admission, address: { given, listen } }
})
