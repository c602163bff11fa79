/**
 * A cluster member to embed in a program. It has the same layers as `sealog serve`, but exposes fewer
 * services.
 *
 * The options have the same names and meanings as the flags of `serve`, and errors refer to those flags. An
 * embedded member enforces the same access rules as `serve`.
 * Proof: `test/e2e/EmbeddedCluster.test.ts`, `test/layers/node/MemberMemory.test.ts`.
 */
import * as Config from "effect/Config"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as BootstrapList from "../../domain/replication/peer/BootstrapList.ts"
import type {
  BootstrapListRefused,
  PeerAddressDiffers,
  PeerAddressUnknown,
  PeerListenRefused
} from "../../domain/replication/peer/Errors.ts"
import * as Join from "../../domain/replication/peer/Join.ts"
import type { ListenRefused } from "../../domain/server/api/Errors.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { StateMachine } from "../../services/store/StateMachine.ts"
import * as CertificateFile from "../encryption/keys/CertificateFile.ts"
import * as MemberConnectionSocket from "../server/forwarding/MemberConnectionSocket.ts"
import type * as PeerAddressLive from "./joining/PeerAddressLive.ts"
import * as PeerOptions from "./joining/PeerOptions.ts"
import * as KvWithMachine from "./KvWithMachine.ts"
import * as MachineKind from "./MachineKind.ts"
import * as MemberMemory from "./MemberMemory.ts"
import type { MemoryCluster } from "./MemoryCluster.ts"
import * as Node from "./Node.ts"
import * as NodeOptions from "./NodeOptions.ts"
import { OptionInvalid } from "./OptionInvalid.ts"
import { type OwnNode, layer as ownNode } from "./OwnNode.ts"
import * as ProgramNode from "./ProgramNode.ts"
import type * as Sealog from "./Sealog.ts"
import * as Serving from "./Serving.ts"
import * as StartEncryption from "./StartEncryption.ts"

/** The services that a member provides to the program that embeds it. */
export type Services = Sealog.Services

/** Why a member does not start. */
export type StartFailure =
  | Sealog.StartFailure
  | BootstrapListRefused
  | CertificateFile.CertificateUnusable
  | ListenRefused
  | OptionInvalid
  | PeerAddressDiffers
  | PeerAddressUnknown
  | PeerListenRefused
  | PeerOptions.Refusal

/**
 * The options of a member. They have the same meanings as the flags of `sealog serve`. Addresses are
 * `HOST:PORT`. `bootstrap` and `join` are not needed once the directory belongs to a cluster.
 */
export interface Options extends Sealog.LmdbOptions {
  /** The names and peer addresses of the cluster's founding nodes. Give each node the same list. */
  readonly bootstrap?: Readonly<Record<string, string>> | undefined
  /**
   * The path of a file with a secret that all founding nodes share. This option is required if the founding
   * nodes run on several machines.
   */
  readonly bootstrapSecret?: string | undefined
  /**
   * The invitation that `sealog member invite` printed after `--join`. If the whole cluster runs on one
   * machine, you can pass a member's peer address instead.
   */
  readonly join?: string | Redacted.Redacted | undefined
  /**
   * The address on which to listen for other members, if it differs from this node's address in `bootstrap`.
   */
  readonly peerListen?: string | undefined
  /** The address at which other members reach this node, if it differs from the listening address. */
  readonly peerAdvertise?: string | undefined
  /**
   * The address on which to serve clients. By default, a node with a loopback peer address picks a free
   * loopback port. If the peer address is not loopback and you omit this option, the node serves only other
   * members and its operator.
   */
  readonly listen?: string | undefined
  /** The address at which clients reach this node, if it differs from `listen`. */
  readonly advertise?: string | undefined
  /**
   * Logs which client asks for which key under these prefixes, and each change that this member confirms. The
   * lines go to your Effect logger, with the names in plaintext. Your program's own calls are not logged.
   */
  readonly logAccess?: ReadonlyArray<string> | undefined
  /**
   * The PEM files of a certificate, for clients that do not verify the cluster by its fingerprint. The files
   * are reloaded when they change.
   */
  readonly tls?: CertificateFile.Paths | undefined
  /**
   * If true, the member replaces its state with another member's before it starts, and keeps its log. Pass it
   * for one start only. A member that has found damage rebuilds its state without this option.
   */
  readonly rebuildState?: boolean | undefined
  /**
   * If true, a member that has noticed a rollback of its log votes again. Pass it for one start, and only if
   * the leader was at fault: with a restored volume, acknowledged writes can be lost.
   */
  readonly forgetRollback?: boolean | undefined
}

/** Opens a cluster member that runs your own state machine. Use `Replica` to propose and read. */
export const layer = (
  options: Options
): Layer.Layer<OwnNode | Services, StartFailure, StateMachine | KekProvider> =>
  openMember(options, (member) => onLmdb(MachineKind.custom, member))

/**
 * Opens a cluster member that runs the key-value store. The founding members of a cluster wait for each
 * other, so build their layers concurrently.
 */
export const layerKv = (
  options: Options
): Layer.Layer<OwnNode | Services | Sealog.Store, StartFailure, KekProvider> =>
  openMember(options, (member) => onLmdb(MachineKind.kv, member))

/**
 * A member that runs the key-value store and your own state machine, as `Sealog.layerKvWithMachine` does.
 * Deploy the machine to every member before you propose a request to it. A member without the machine halts
 * on such a request.
 */
export const layerKvWithMachine = (
  options: Options & Sealog.MachineOptions
): Layer.Layer<OwnNode | Services | Sealog.Store, StartFailure, StateMachine | KekProvider> =>
  KvWithMachine.layer(options, (kind) => openMember(options, (member) => onLmdb(kind, member)))

/**
 * Like {@link layer}, but reads the options from the configuration, for example with `Config.String("DATA")`.
 */
export const layerConfig = (
  options: Config.Wrap<Options>
): Layer.Layer<OwnNode | Services, StartFailure | Config.ConfigError, StateMachine | KekProvider> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layer))

/** Like {@link layerKv}, but reads the options from the configuration. */
export const layerKvConfig = (
  options: Config.Wrap<Options>
): Layer.Layer<OwnNode | Services | Sealog.Store, StartFailure | Config.ConfigError, KekProvider> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layerKv))

/** The options of a member that runs in memory, for tests. */
export interface MemoryOptions extends Sealog.Options {
  /** The cluster that holds this member's disk and network. Pass the same object to every member. */
  readonly cluster: MemoryCluster
  /** The source of randomness for key ids, keys and identities. The default is the operating system. */
  readonly csprng?: Layer.Layer<Csprng> | undefined
  /** The same as {@link Options.forgetRollback}. */
  readonly forgetRollback?: boolean | undefined
  /** The same as {@link Options.rebuildState}. */
  readonly rebuildState?: boolean | undefined
}

/**
 * The in-memory version of {@link layer}. It has the same guards and failures, but uses no files, sockets or
 * real time. A test must advance its clock for an election to happen.
 */
export const layerMemory = (
  options: MemoryOptions
): Layer.Layer<OwnNode | Services, Sealog.StartFailure, StateMachine | KekProvider> =>
  MemberMemory.layer(MachineKind.custom, options)

/** The in-memory version of {@link layerKv}. */
export const layerKvMemory = (
  options: MemoryOptions
): Layer.Layer<OwnNode | Services | Sealog.Store, Sealog.StartFailure, KekProvider> =>
  MemberMemory.layer(MachineKind.kv, options)

/** The in-memory version of {@link layerKvWithMachine}. */
export const layerKvWithMachineMemory = (
  options: MemoryOptions & Sealog.MachineOptions
): Layer.Layer<
  OwnNode | Services | Sealog.Store,
  Sealog.StartFailure,
  StateMachine | KekProvider
> => KvWithMachine.layer(options, (kind) => MemberMemory.layer(kind, options))

const onLmdb = <Machine, Store>(
  kind: MachineKind.MachineKind<Machine, Store>,
  member: Node.MemberOptions<WayInError>
) =>
  Layer.merge(kind.program, ownNode).pipe(
    Layer.provideMerge(
      Layer.merge(kind.frontOver(MemberConnectionSocket.layer), kind.missingStore)
    ),
    Layer.provideMerge(Node.layerMember(kind, member))
  )

/** Builds a member and its `NodeFront`, which retries and forwards requests. */
type Assembly<A, E, R> = (member: Node.MemberOptions<WayInError>) => Layer.Layer<A, E, R>

type WayInError = Layer.Error<Effect.Success<ReturnType<typeof PeerOptions.peersOf>>["admission"]>

/**
 * Opens a member and starts its server. Layers are released in reverse order: the server first, the stores
 * last.
 */
const openMember = <A, E, R>(options: Options, assembly: Assembly<A, E, R>) =>
  Layer.unwrap(
    Effect.gen(function* () {
      yield* NodeOptions.check(options)
      const addresses = yield* parse(options)
      const hasKek = !(yield* NodeOptions.isEncryptionOff(options))
      const peers = yield* PeerOptions.peersOf({ ...options, ...addresses, hasKek })
      const listen =
        (yield* Serving.listenOf({ ...addresses, hasKek })) ?? defaultListenOf(peers.address)
      const clientEndpoint = yield* Deferred.make<string | undefined>()
      const member = { ...options, ...peers, clientEndpoint: Deferred.await(clientEndpoint) }
      const isShared = addresses.join !== undefined || (addresses.bootstrap?.length ?? 0) > 1
      const start = Serving.start(
        { ...options, ...addresses, listen },
        StartEncryption.run({ beginSealed: options.beginSealed, isShared })
      )
      const serving = Layer.effectDiscard(
        Effect.flatMap(start, ({ reachedAt }) => Deferred.succeed(clientEndpoint, reachedAt))
      )
      const { tls } = options
      return Serving.beside.pipe(
        Layer.provideMerge(serving),
        Layer.provideMerge(assembly(member)),
        Layer.provide(tls === undefined ? Layer.empty : CertificateFile.layer(tls))
      )
    })
  ).pipe(ProgramNode.isolatedAs(options))

/**
 * Returns the default address for clients: a free loopback port if the peer address is a loopback address.
 *
 * The members of a cluster on one machine may have no keys with which to authenticate each other. A follower
 * then forwards requests to the leader's client port. Any member can become the leader, so every member needs
 * a client port.
 */
const defaultListenOf = (peerAddress: PeerAddressLive.Options) => {
  const address = peerAddress.given ?? peerAddress.listed
  const isLocal = address !== undefined && Endpoint.isLoopback(address)
  return isLocal ? { host: "127.0.0.1", port: 0 } : undefined
}

/** Parses the addresses, the bootstrap list and the invitation. Fails at the first invalid option. */
const parse = Effect.fnUntraced(function* (options: Options) {
  const bootstrap = options.bootstrap && listOf(options.bootstrap)
  const join = options.join === undefined ? undefined : Join.parse(textOf(options.join))
  if (options.bootstrap !== undefined && bootstrap === undefined) {
    return yield* invalid("bootstrap", 'an object such as { n1: "host:port", n2: "host:port" }')
  }
  if (options.join !== undefined && join === undefined) {
    return yield* invalid(
      "join",
      "the whole invitation that `sealog member invite` printed after `--join`"
    )
  }
  if (!isPrefixList(options.logAccess ?? [])) {
    return yield* invalid("logAccess", 'an array of prefixes, such as ["secrets/"]')
  }
  return {
    bootstrap,
    bootstrapSecret: options.bootstrapSecret,
    logAccess: options.logAccess ?? [],
    join,
    peerListen: yield* endpointOf(options, "peerListen"),
    peerAdvertise: yield* endpointOf(options, "peerAdvertise"),
    listen: yield* endpointOf(options, "listen"),
    advertise: yield* endpointOf(options, "advertise")
  }
})

const invalid = (option: string, expected: string) =>
  Effect.fail(new OptionInvalid({ option, expected }))

const isPrefixList = (list: unknown): boolean =>
  Array.isArray(list) && list.every((text) => typeof text === "string" && text.isWellFormed())

const textOf = (text: string | Redacted.Redacted): string =>
  String(Redacted.isRedacted(text) ? Redacted.value(text) : text)

const listOf = (nodes: Readonly<Record<string, string>>) =>
  BootstrapList.parse(
    Object.entries(nodes)
      .map(([name, address]) => `${name}=${address}`)
      .join(",")
  )

const endpointOf = (
  options: Options,
  name: "advertise" | "listen" | "peerAdvertise" | "peerListen"
): Effect.Effect<Endpoint.Endpoint | undefined, OptionInvalid> => {
  const text = options[name]
  if (text === undefined) return Effect.undefined
  const endpoint = typeof text === "string" ? Endpoint.parse(text) : undefined
  return endpoint === undefined ? invalid(name, "HOST:PORT") : Effect.succeed(endpoint)
}
