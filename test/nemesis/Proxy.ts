/**
 * A TCP proxy between loopback addresses that can cut, drop, hold, delay and throttle traffic.
 *
 * If the first bytes of a connection identify its origin, each origin can have its own link. So one proxy in
 * front of a member provides a link to each of its peers. A change of link applies at once, also to open
 * connections. No socket or timer outlives the scope, and the proxy never connects to another machine.
 * Proof: `test/nemesis/Proxy.test.ts`.
 */
import { connect, createServer, type Server, type Socket } from "node:net"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import { ListenFailure } from "../../src/domain/server/api/Errors.ts"
import * as Link from "./Link.ts"
import { headBytesMax, ProxyConnection, type Surroundings, stranger } from "./ProxyConnection.ts"

export interface Options {
  readonly target: Endpoint.Endpoint
  /** Default: any free port of 127.0.0.1. */
  readonly listen?: Endpoint.Endpoint
  /** Returns a random number in [0, 1), for jitter. */
  readonly random: () => number
  /**
   * Identifies a connection's origin from its first bytes and source address. Returns `undefined` if it needs
   * more bytes. The origin is `""` if this option is omitted, or if 4 KiB are not enough.
   */
  readonly originOf?: (head: Buffer, address: string | undefined) => string | undefined
  /** The buffer limit for each direction of a connection. At the limit, the proxy stops reading. */
  readonly bufferBytesMax?: number
  /** Connections beyond this number are reset. */
  readonly connectionsMax?: number
}

export interface Proxy {
  /** Where clients connect. */
  readonly address: Endpoint.Endpoint
  /** Sets the link of one origin. Without `origin`, sets the link of all and clears the per-origin links. */
  readonly set: (link: Link.Link, origin?: string) => void
  readonly status: () => Status
}

export interface Status {
  readonly connections: ReadonlyArray<
    Pick<ProxyConnection, "origin" | "bytesPassed" | "bytesWaiting" | "bytesLost">
  >
  /** The number of connections accepted since the proxy was opened. */
  readonly accepted: number
}

const connectionsMaxDefault = 1_024
const bufferBytesMaxDefault = 256 * 1_024

/** Opens a proxy that passes all traffic until `set` is called. It closes with the scope. */
export const open = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<Proxy, ListenFailure, Scope.Scope> {
  const { connectionsMax = connectionsMaxDefault, originOf, random, target } = options
  const { bufferBytesMax = bufferBytesMaxDefault, listen = anyPort } = options
  for (const endpoint of [listen, target]) {
    invariant(Endpoint.isLoopback(endpoint), "the proxy is between addresses of this machine")
  }
  invariant(
    bufferBytesMax >= headBytesMax,
    "the buffer can hold the bytes that identify the origin"
  )
  const links = new Links()
  const connections = new Set<ProxyConnection>()
  const onClosed = (connection: ProxyConnection) => void connections.delete(connection)
  const surroundings: Surroundings = {
    ...(yield* makeTime),
    random,
    dial: () => connect({ ...Endpoint.toBind(target), allowHalfOpen: true }),
    bufferBytesMax,
    originOf,
    linkOf: (origin) => links.of(origin),
    onClosed
  }
  let accepted = 0
  const accept = (client: Socket) => {
    accepted += 1
    const isCut = links.of(originOf === undefined ? stranger : undefined)._tag === "Cut"
    if (!isCut && connections.size < connectionsMax) {
      connections.add(new ProxyConnection(client, surroundings))
      return
    }
    client.on("error", () => {})
    client.resetAndDestroy()
  }
  const address = yield* listenAt(listen, accept, connections)
  return {
    address,
    set: (link, origin) => {
      links.set(link, origin)
      for (const connection of [...connections]) connection.linkChanged()
    },
    status: () => ({ connections: [...connections], accepted })
  }
})

const anyPort: Endpoint.Endpoint = { host: "127.0.0.1", port: 0 }

/** Mutable: the current link of each origin. */
class Links {
  private defaultLink: Link.Link = Link.joined()
  private readonly byOrigin = new Map<string, Link.Link>()

  set(link: Link.Link, origin: string | undefined): void {
    if (origin !== undefined) {
      this.byOrigin.set(origin, link)
      return
    }
    this.byOrigin.clear()
    this.defaultLink = link
  }

  /** An origin that is still unidentified may have its own link, so it counts as joined for now. */
  of(origin: string | undefined): Link.Link {
    if (origin !== undefined) return this.byOrigin.get(origin) ?? this.defaultLink
    return this.byOrigin.size === 0 ? this.defaultLink : Link.joined()
  }
}

/** Uses Effect's clock, so that a test can control time. The timers end with the scope. */
const makeTime = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  const timers = yield* FiberSet.make<void>()
  const fork = yield* FiberSet.runtime(timers)<never>()
  const later = (millis: number, action: () => void) => {
    const fiber = fork(Effect.andThen(Effect.sleep(millis), Effect.sync(action)))
    return () => fiber.interruptUnsafe()
  }
  return { now: () => Number(clock.monotonicTimeNanosUnsafe()) / 1e6, later }
})

/** Listens until the scope closes. The finalizer waits until every socket is closed. */
const listenAt = (
  { host, port }: Endpoint.Endpoint,
  accept: (client: Socket) => void,
  connections: ReadonlySet<ProxyConnection>
) =>
  Effect.acquireRelease(
    Effect.callback<Server, ListenFailure>((resume) => {
      const server = createServer({ allowHalfOpen: true }, accept)
      server.once("error", (cause) => {
        resume(
          Effect.fail(
            new ListenFailure({ listen: Endpoint.format({ host, port }), cause: cause.message })
          )
        )
      })
      server.listen({ ...Endpoint.toBind({ host, port }) }, () => resume(Effect.succeed(server)))
    }),
    (server) =>
      Effect.callback<void>((resume) => {
        server.close(() => resume(Effect.void))
        for (const connection of [...connections]) connection.cut()
      })
  ).pipe(
    Effect.map((server): Endpoint.Endpoint => {
      const address = server.address()
      invariant(typeof address === "object" && address !== null, "a TCP server has a port")
      return { host, port: address.port }
    })
  )
