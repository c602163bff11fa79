/**
 * Reads a node's settings to decide whether the node founds or joins a cluster, and at which address peers
 * reach the node (SPEC §3, §15).
 *
 * Error messages refer to each setting by its `sealog serve` flag. Invalid settings are normally rejected
 * before anything is opened. But a node that has run before probably belongs to a cluster already, and does
 * not need the settings for founding or joining. For such a node, some errors are deferred: they are raised
 * only if the node turns out not to belong to a cluster yet.
 *
 * Proof: `test/layers/node/joining/PeerOptions.test.ts`, `test/e2e/ServePeers.test.ts`.
 */

import { join as joinPath } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { NodeName } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as BootstrapList from "../../../domain/replication/peer/BootstrapList.ts"
import { AdmissionRefused } from "../../../domain/replication/peer/Errors.ts"
import type { Join } from "../../../domain/replication/peer/Join.ts"
import * as JoinSecret from "../../../domain/replication/peer/JoinSecret.ts"
import { Admission } from "../../../services/node/Admission.ts"
import * as PathAccess from "../../base/runtime/PathAccess.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as SecretFile from "../../encryption/keys/SecretFile.ts"
import * as AdmissionAlone from "./AdmissionAlone.ts"
import * as AdmissionBootstrap from "./AdmissionBootstrap.ts"
import * as AdmissionJoin from "./AdmissionJoin.ts"

/** Both `--bootstrap` and `--join` were passed. A node either founds a cluster or joins one. */
export class TwoWaysIntoCluster extends ReadableError.Tagged("TwoWaysIntoCluster") {
  override get message() {
    return "--bootstrap and --join were both given; use --bootstrap on the nodes that create a cluster, and --join on a node that is added later"
  }
}

/** `--join` was passed without `--peer-listen`, so the members would have no address for the new node. */
export class PeerListenMissing extends ReadableError.Tagged("PeerListenMissing") {
  override get message() {
    return "--join was given without --peer-listen; pass the address at which the other members will reach this node"
  }
}

/** `--join` points to the node's own address, so the node would wait for itself forever. */
export class JoinOfItself extends ReadableError.Tagged("JoinOfItself") {
  override get message() {
    return "--join points to this node's own peer address; pass the peer address of an existing member instead"
  }
}

/**
 * The node's address differs from its address in the `--bootstrap` list. The two must match, because peers
 * dial the listed address.
 */
export class PeerListenNotListed extends ReadableError.Tagged("PeerListenNotListed")<{
  readonly given: string
  readonly listed: string
}> {
  override get message() {
    return `--peer-listen ${this.given} differs from this node's address in --bootstrap (${this.listed}). Omit --peer-listen, or correct --bootstrap on every node. If ${this.listed} forwards to ${this.given}, pass --peer-advertise ${this.listed}`
  }
}

/** `--peer-listen` is a wildcard address, which peers cannot dial, and `--peer-advertise` is missing. */
export class PeerAdvertiseMissing extends ReadableError.Tagged("PeerAdvertiseMissing")<{
  readonly listen: string
}> {
  override get message() {
    return `--peer-listen ${this.listen} listens on every address of this machine; pass --peer-advertise HOST:PORT with the address at which the other members reach this node`
  }
}

/**
 * The founding nodes are on several machines, but no secret was passed. Without a secret, any process at a
 * listed address would be trusted.
 */
export class BootstrapSecretMissing extends ReadableError.Tagged("BootstrapSecretMissing")<{
  readonly address: string
}> {
  override get message() {
    return `--bootstrap needs a secret, because ${this.address} is reachable from other machines. Create a secret with \`sealog secret generate\`, and give every node the same --bootstrap-secret FILE`
  }
}

/**
 * A secret was passed without `--bootstrap`. If the node started anyway, it would found a cluster of its own
 * instead of the intended one.
 */
export class BootstrapMissing extends ReadableError.Tagged("BootstrapMissing") {
  override get message() {
    return "--bootstrap-secret was given without --bootstrap; pass the same --bootstrap list as on the other founding nodes"
  }
}

/**
 * The peer addresses mix loopback and remote addresses. This cannot work: a node on another machine would
 * dial the loopback address and reach its own machine.
 */
export class PeerAddressLocal extends ReadableError.Tagged("PeerAddressLocal")<{
  readonly local: string
  readonly distant: string
}> {
  override get message() {
    return `the node at ${this.distant} might be on another machine, and then could not reach the loopback address ${this.local}; use addresses that all nodes can reach`
  }
}

/**
 * The node joins from another machine, but has no invitation. Without an invitation, a process would be
 * trusted merely because of its address.
 */
export class InvitationMissing extends ReadableError.Tagged("InvitationMissing")<{
  readonly address: string
}> {
  override get message() {
    return `--join needs an invitation, because ${this.address} is reachable from other machines; run \`sealog member invite\` on a member, and pass its output to --join`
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

/** The address on which this node listens, and the address (`given`) at which peers reach it. */
interface Addresses {
  readonly listen: Endpoint.Endpoint | undefined
  readonly given: Endpoint.Endpoint | undefined
}

/** The errors for invalid or contradictory peer settings. */
export type Refusal = Effect.Error<ReturnType<typeof peersOf>>

/** Validates the settings. Founding or joining across machines requires a secret or an invitation. */
export const peersOf = Effect.fnUntraced(function* (settings: PeerSettings) {
  const plan = yield* settings.bootstrap !== undefined && settings.join !== undefined
    ? planTwoWays(settings)
    : planOneWay(settings)
  return { ...plan, address: { ...plan.address, follows: followsOf(settings, plan.address.given) } }
})

/** Returns the flag that names another node as the first of the cluster. `--join` is the later setting. */
const followsOf = (
  { bootstrap = [], join, nodeName: own }: PeerSettings,
  ownAddress: Endpoint.Endpoint | undefined
): "--bootstrap" | "--join" | undefined => {
  if (join === undefined) return (bootstrap[0]?.nodeName ?? own) === own ? undefined : "--bootstrap"
  const address = ownAddress ?? bootstrap.find(({ nodeName }) => nodeName === own)?.address
  const target = Endpoint.format(Endpoint.toBind(join.target))
  return address !== undefined && Endpoint.format(address) === target ? undefined : "--join"
}

/**
 * A member starts with both `--bootstrap` and `--join` if it would start with either. The list is tried
 * first, because a founder may still need its address and its secret. A new node is refused.
 */
const planTwoWays = Effect.fnUntraced(function* (settings: PeerSettings) {
  const refusal = new TwoWaysIntoCluster()
  if (!hasLog(settings.directory)) return yield* refusal
  const plan = yield* Effect.catch(planOneWay({ ...settings, join: undefined }), () =>
    planOneWay({ ...settings, bootstrap: undefined, bootstrapSecret: undefined })
  )
  const failure = new AdmissionRefused({ by: "--join", reason: refusal.message })
  return { ...plan, admission: deferRefusal(failure) }
})

const planOneWay = Effect.fnUntraced(function* (settings: PeerSettings) {
  const { bootstrap, join, peerAdvertise, peerListen } = settings
  if (bootstrap === undefined && settings.bootstrapSecret !== undefined) {
    return yield* new BootstrapMissing()
  }
  const listen = peerListen && Endpoint.toBind(peerListen)
  const isEverywhere = listen !== undefined && Endpoint.isEveryInterface(listen)
  const advertisedAddress = peerAdvertise && Endpoint.toBind(peerAdvertise)
  const ownAddress = advertisedAddress ?? (isEverywhere ? undefined : listen)
  const addresses = { listen, given: ownAddress }
  if (bootstrap !== undefined) return yield* planFounding(settings, bootstrap, addresses)
  if (isEverywhere && ownAddress === undefined) {
    return yield* new PeerAdvertiseMissing({ listen: Endpoint.format(listen) })
  }
  if (join !== undefined) return yield* planJoin(settings, join, addresses)
  return {
    admission: AdmissionAlone.layer({ address: ownAddress }),
    address: addresses
  }
})

/**
 * Returns an admission layer that fails only when the node asks for admission. A node that already belongs to
 * a cluster never asks, so it can still start.
 */
const deferRefusal = (failure: AdmissionRefused) =>
  Layer.succeed(Admission, Admission.of({ admit: () => Effect.fail(failure) }))

/** Whether a node has run in the directory before. If so, the node probably belongs to a cluster. */
const hasLog = (directory: string): boolean => PathAccess.mayExist(joinPath(directory, "log"))

/** Returns a non-loopback address, if there is one. Fails if loopback and other addresses are mixed. */
const findRemote = (addresses: ReadonlyArray<Endpoint.Endpoint>) => {
  const local = addresses.find(Endpoint.isLoopback)
  const distant = addresses.find((address) => !Endpoint.isLoopback(address))
  return local === undefined || distant === undefined
    ? Effect.succeed(distant)
    : Effect.fail(
        new PeerAddressLocal({ local: Endpoint.format(local), distant: Endpoint.format(distant) })
      )
}

const planFounding = Effect.fnUntraced(function* (
  { bootstrapSecret, directory, hasKek, nodeName: own }: PeerSettings,
  list: BootstrapList.BootstrapList,
  { given: ownAddress, listen }: Addresses
) {
  const refusal = BootstrapList.refusalOf(list, own)
  const listed = list.find(({ nodeName }) => nodeName === own)?.address
  if (refusal !== undefined || listed === undefined) {
    if (!hasLog(directory)) return yield* refusal!
    const failure = new AdmissionRefused({ by: "--bootstrap", reason: refusal!.message })
    return { admission: deferRefusal(failure), address: { given: ownAddress, listen } }
  }
  if (ownAddress !== undefined && Endpoint.format(ownAddress) !== Endpoint.format(listed)) {
    const [givenText, listedText] = [ownAddress, listed].map(Endpoint.format) as [string, string]
    return yield* new PeerListenNotListed({ given: givenText, listed: listedText })
  }
  const distant = yield* findRemote(list.map(({ address }) => address))
  if (distant !== undefined && bootstrapSecret === undefined) {
    return yield* new BootstrapSecretMissing({ address: Endpoint.format(distant) })
  }
  const address = { given: ownAddress, listen, listed }
  const options = { list, own, listen, hasKek }
  if (bootstrapSecret === undefined) {
    return { admission: AdmissionBootstrap.layer(options), address }
  }
  const key = yield* Effect.result(readSecret(bootstrapSecret))
  if (Result.isFailure(key)) {
    // Defer the failure, because a node that already belongs to a cluster no longer needs the secret.
    return { admission: deferRefusal(key.failure), address }
  }
  const admission = AdmissionBootstrap.layer({ ...options, key: key.success })
  return { admission, address, joinKey: key.success }
})

const planJoin = Effect.fnUntraced(function* (
  { directory, hasKek }: PeerSettings,
  { secret, target }: Join,
  { given: ownAddress, listen }: Addresses
) {
  if (ownAddress === undefined) return yield* new PeerListenMissing()
  const memberAddress = Endpoint.toBind(target)
  if (Endpoint.format(memberAddress) === Endpoint.format(ownAddress)) {
    const refusal = new JoinOfItself()
    if (!hasLog(directory)) return yield* refusal
    // An operator may pass the same --join to all nodes, including the member that --join points to. That
    // member must still be able to restart, so defer the failure.
    const failure = new AdmissionRefused({ by: "--join", reason: refusal.message })
    return { admission: deferRefusal(failure), address: { given: ownAddress, listen } }
  }
  const distant = yield* findRemote([memberAddress, ownAddress])
  if (distant !== undefined && secret === undefined) {
    return yield* new InvitationMissing({ address: Endpoint.format(distant) })
  }
  const admission = AdmissionJoin.layer({
    target: memberAddress,
    address: ownAddress,
    listen,
    hasKek,
    secret
  })
  return { admission, address: { given: ownAddress, listen } }
})

const decodeSecret = (content: Buffer) => {
  const key = JoinSecret.parseFile(content)
  return key === undefined ? Result.fail({ reason: "notMade" as const }) : Result.succeed(key)
}

const secretRemedies = {
  ...SecretFile.cures,
  unreadable: "the file cannot be read; make it readable for the user that runs the node",
  notMade:
    "the file does not contain a valid secret; copy the whole file that `sealog secret generate` created"
}

/** Reads the file that `sealog secret generate` wrote. Proof: `test/e2e/Invited.test.ts`. */
const readSecret = (path: string): Effect.Effect<JoinSecret.JoinKey, AdmissionRefused> =>
  SecretFile.read(path, JoinSecret.fileBytesMax, decodeSecret).pipe(
    Effect.mapError(
      ({ reason }) =>
        new AdmissionRefused({
          by: `--bootstrap-secret ${PathText.of(path)}`,
          reason: secretRemedies[reason]
        })
    )
  )
