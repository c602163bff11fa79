/**
 * How a command reaches a cluster: by the addresses of its nodes, by an access file, or by both.
 *
 * Proof: `test/e2e/Access.test.ts`.
 */

import * as Context from "effect/Context"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as AccessFile from "../../domain/access/AccessFile.ts"
import * as Target from "../../domain/api/Target.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { Locks } from "../../services/locks/Locks.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import type { Leases } from "../../services/requests/Leases.ts"
import type { Watch } from "../../services/requests/Watch.ts"
import { ClientWay } from "../client/ClientWay.ts"
import * as RpcEndpoints from "../client/Endpoints.ts"
import * as KeyWrites from "../client/KeyWrites.ts"
import * as KvStoreClient from "../client/KvStoreClient.ts"
import * as LeasesClient from "../client/LeasesClient.ts"
import * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as WatchClient from "../client/WatchClient.ts"
import * as SecretFile from "../encryption/SecretFile.ts"
import * as LocksLive from "../locks/LocksLive.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

/** Of the environment; the flag wins. */
const accessVariable = Flags.variableOf("access")

/** `undefined` if it is not. */
export const given = <A>(flag: Flag.Flag<A>): Flag.Flag<A | undefined> =>
  Flag.map(Flag.optional(flag), Option.getOrUndefined)

/** Of every command that asks a node. */
export const flags: {
  readonly endpoint: Flag.Flag<Given["endpoint"]>
  readonly access: Flag.Flag<Given["access"]>
} = {
  endpoint: given(Flags.endpoint),
  access: Flags.textFlag("access").pipe(
    Flag.withMetavar("FILE"),
    Flag.withDescription(
      `What \`access add\` has written for you: addresses and keys. Default: ${accessVariable}`
    ),
    given
  )
}

/** What they say. */
export interface Given {
  readonly endpoint: ReadonlyArray<Target.Target> | undefined
  readonly access: string | undefined
}

/** As the parser says it of a flag that is missing. */
export class CommandLineInvalid extends Data.TaggedError("CommandLineInvalid") {
  override get message() {
    return `Missing required flag: --endpoint; give it, or set ${Flags.endpointVariable}, or give an access file with --access`
  }
}

const cures = {
  ...SecretFile.cures,
  unreadable: "it cannot be read",
  notMade: "it is not what `sealog access add` has written; copy that file whole"
}

/** Nothing was asked of anybody. */
export class AccessFileUnusable extends Data.TaggedError("AccessFileUnusable")<{
  readonly path: string
  readonly reason: keyof typeof cures
}> {
  override get message() {
    return `the access file ${this.path} cannot be used: ${cures[this.reason]}`
  }
}

const decode = (content: Buffer) => {
  const file = content.length > AccessFile.bytesMax ? undefined : AccessFile.parse(content)
  return file === undefined ? Result.fail({ reason: "notMade" as const }) : Result.succeed(file)
}

export const read = (path: string): Effect.Effect<AccessFile.AccessFile, AccessFileUnusable> =>
  SecretFile.read(path, AccessFile.bytesMax, decode).pipe(
    Effect.mapBoth({
      onFailure: ({ reason }) => new AccessFileUnusable({ path, reason }),
      onSuccess: ({ value }) => value
    })
  )

/** Addresses that were given count more than those of the file. */
const connected = Effect.fnUntraced(function* ({ access, endpoint }: Given) {
  const file = access === undefined ? undefined : yield* read(access)
  const targets = endpoint ?? file?.endpoints
  if (targets === undefined) return yield* new CommandLineInvalid()
  if (access !== undefined) yield* warnOfSocket(access, targets)
  return { targets, way: yield* RpcEndpoints.make(targets, { credentials: file }) }
})

/**
 * A `SOCKET` gives full access whatever the file says. That is not an error, since existing scripts may pass
 * both.
 */
const warnOfSocket = (access: string, targets: ReadonlyArray<Target.Target>) => {
  const socket = targets.find(Target.isLocalSocket)
  return socket === undefined
    ? Effect.void
    : Output.complain(
        `the access file ${access} has no effect at ${socket.path}, where every client has full access; to use the file, pass --endpoint with the HOST:PORT of a node`
      )
}

export const connect = (given: Given) =>
  Effect.map(connected(given), ({ way }) => RpcClientSocket.clientOf(way))

/** The node alone that serves clients there, by the same keys. */
export const connectTo = Effect.fnUntraced(function* ({ access }: Given, endpoint: string) {
  const credentials = access === undefined ? undefined : yield* read(access)
  const found = Endpoint.parse(endpoint)
  if (found === undefined) return yield* new CommandLineInvalid()
  return RpcClientSocket.clientOf(yield* RpcEndpoints.make([found], { credentials }))
})

/** How long a write is repeated that may have been applied. */
const deadlineMillis = 30_000

/**
 * Writes keys, each write once. With one node, what that refuses is the answer; with several, another one may
 * know better.
 */
export const connectToWrite = Effect.fnUntraced(function* (given: Given) {
  const { targets, way } = yield* connected(given)
  return yield* KeyWrites.make(way, { deadlineMillis, isPatient: targets.length > 1 })
})

/** What a program calls, at these nodes. */
const servicesAt = (given: Given) =>
  Layer.mergeAll(KvStoreClient.layer, WatchClient.patient, LeasesClient.layer).pipe(
    Layer.provideMerge(
      Layer.effect(
        ClientWay,
        Effect.map(connected(given), ({ way }) => ({ way, deadlineMillis }))
      )
    )
  )

export const services = (given: Given) => Layer.build(servicesAt(given))

/** One of them. */
export const service = <Id extends KvStore | Leases | Watch, Shape>(
  given: Given,
  key: Context.Key<Id, Shape>
) => Effect.map(services(given), (context) => Context.get(context, key))

export const locks = (given: Given, options: LocksLive.Options) =>
  Effect.map(Layer.build(Layer.provide(LocksLive.layer(options), servicesAt(given))), (context) =>
    Context.get(context, Locks)
  )
