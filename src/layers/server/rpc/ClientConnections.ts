/**
 * Limits the number of client connections, and closes those that are idle or do not read their responses
 * (SPEC §9).
 *
 * The limit keeps clients from using up the file descriptors that the log and the peers need.
 * Proof: `test/layers/server/rpc/ClientConnections.test.ts`, `test/layers/server/rpc/SlowLinks.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { HangUpReason } from "../../../domain/base/telemetry/Counters.ts"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as IdleTimeout from "../../base/socket/IdleTimeout.ts"
import { LinkPace } from "../../base/socket/LinkPace.ts"
import { SocketWriter } from "../../base/socket/Writer.ts"
import { ClientQuotas } from "./ClientQuotas.ts"
import { ConnectionQuotas } from "./ConnectionQuotas.ts"
import { NodeBudgets } from "./ResponseBudget.ts"

/**
 * The listener that accepted a connection. Each listener has its own connection limit, so a full listener
 * does not block the others.
 */
export type ListenerKind = "client" | "member" | "operator"

/** A member sends a ping every second. */
const memberSilenceMillisMin = 5_000

/** A connection and the time of its last activity. Mutable. */
class ClientConnection {
  readonly socket: NetSocket
  private readonly nowMillis: () => number
  private writer: SocketWriter | undefined = undefined
  private bytesRead = 0
  private activeAt: number
  /** When the socket last finished sending a piece of a response. */
  drainedAt = Number.NEGATIVE_INFINITY
  /** The pace at which the client reads its responses. */
  readonly pace: LinkPace

  constructor(socket: NetSocket, nowMillis: () => number, stallMillis: number) {
    this.socket = socket
    this.nowMillis = nowMillis
    this.activeAt = nowMillis()
    this.pace = new LinkPace(stallMillis, this.activeAt)
  }

  /**
   * Creates the connection's writer. Call this after the handshake, which decides whether `to` is the raw
   * socket or a TLS socket.
   */
  readonly writes = (to: NetSocket): SocketWriter => {
    let bytesDrained = 0
    // This listener precedes the writer's, which fills the buffer again.
    to.on("drain", () => {
      this.drainedAt = this.nowMillis()
      this.pace.restart(this.waitsSince ?? this.drainedAt)
      this.pace.add(to.bytesWritten - bytesDrained, this.drainedAt)
      bytesDrained = to.bytesWritten
    })
    this.writer = new SocketWriter(to, this.nowMillis)
    return this.writer
  }

  get waitsSince(): number | undefined {
    return this.writer?.waitsSince
  }

  endSoon(): void {
    if (this.writer === undefined) this.socket.destroy()
    else this.writer.endSoon()
  }

  /** Returns how long the oldest pending response has waited for the client, or 0 if there is none. */
  waitedMillis(now: number): number {
    return now - (this.waitsSince ?? now)
  }

  /**
   * Returns how long the client has been silent. Returns 0 while a response is waiting to be sent, because
   * the node may stop reading from the socket meanwhile.
   */
  silentMillis(now: number): number {
    const { bytesRead } = this.socket
    if (bytesRead !== this.bytesRead || this.waitsSince !== undefined) this.activeAt = now
    this.bytesRead = bytesRead
    return now - this.activeAt
  }
}

export class ClientConnections extends Context.Service<
  ClientConnections,
  {
    /**
     * Runs `serve`, then closes the connection. `serve` must get its writer from `writes`, so that a client
     * that stops reading is detected. It must also call {@link identified} once it knows who the client is.
     */
    readonly accept: <A, E, R>(
      socket: NetSocket,
      door: ListenerKind,
      serve: (writes: (to: NetSocket) => SocketWriter) => Effect.Effect<A, E, R>
    ) => Effect.Effect<void, E, R>
    /**
     * Counts the connection against its client's limit, and runs `serve` unless the limit is reached. A later
     * call replaces the caller.
     */
    readonly identified: <A, E, R>(
      socket: NetSocket,
      caller: Caller,
      serve: Effect.Effect<A, E, R>
    ) => Effect.Effect<void, E, R>
    /** Closes the connections whose clients have not read all their responses. */
    readonly leaveStalled: Effect.Effect<void>
  }
>()("sealog/ClientConnections") {}

const make = Effect.gen(function* () {
  const settings = yield* NodeConfig
  const { clientConnectionsMax, clientSilenceMillis, clientStallMillis, proposalTimeoutMillis } =
    settings
  const { counters, depths, report } = yield* Telemetry
  const nowMillis = yield* RunningClock.now
  const clientShares = yield* ClientQuotas
  const budgets = yield* NodeBudgets
  const open = new Set<ClientConnection>()
  const callers = new WeakMap<NetSocket, Caller>()
  const counts = { member: 0, operator: 0 }
  const pace = new LogThrottle()
  depths.clientConnectionCount = () => open.size

  const hangUp = (socket: NetSocket, reason: HangUpReason) => {
    counters.clientHangUps[reason] += 1
    socket.destroy()
  }
  const refuse = (socket: NetSocket, connectionsMax: number) => {
    hangUp(socket, "limit")
    const unreportedCount = pace.toReport(nowMillis())
    if (unreportedCount === undefined) return
    report({ _tag: "ClientConnectionsFull", connectionsMax, unreportedCount })
  }
  const isStranger = (socket: NetSocket): boolean => {
    const caller = callers.get(socket)
    return caller !== undefined && clientShares.holderOf(caller) === "strangers"
  }
  const closeInactive = () => {
    const now = nowMillis()
    const isMemoryShort = budgets.reads.isExhausted || budgets.writes.isExhausted
    for (const connection of open) {
      const { socket } = connection
      // A client with access may read at any rate. If others need the memory, it must keep the pace.
      const isStalled =
        connection.waitedMillis(now) >= clientStallMillis &&
        (now - connection.drainedAt >= clientStallMillis ||
          (isMemoryShort && connection.pace.isLate(now)) ||
          isStranger(socket))
      if (isStalled) hangUp(socket, "stalled")
      else if (connection.silentMillis(now) >= clientSilenceMillis) hangUp(socket, "silent")
    }
  }
  /** A cut link would otherwise deliver a forwarded write long after the time-out of its sender. */
  const closeWhenSilent = (connection: ClientConnection) =>
    Effect.map(
      // The node may stop reading while a response waits.
      IdleTimeout.of(
        () => (connection.waitsSince === undefined ? connection.socket.bytesRead : undefined),
        Math.max(proposalTimeoutMillis, memberSilenceMillisMin)
      ),
      () => hangUp(connection.socket, "silent")
    )
  // With this interval, a time-out is noticed at most 25% late.
  const checkMillis = Math.min(clientSilenceMillis, clientStallMillis) / 4
  yield* Periodic.every("idle connections", checkMillis, Effect.sync(closeInactive))

  const connectionsMax = clientConnectionsMax
  const places = new ConnectionQuotas({ ...clientShares, connectionsMax, refuse })

  return ClientConnections.of({
    leaveStalled: Effect.sync(() => {
      for (const { socket, waitsSince } of open) {
        if (waitsSince !== undefined) hangUp(socket, "stalled")
      }
    }),
    accept: (socket, door, serve) =>
      Effect.suspend(() => {
        if (door === "client") places.enter(socket)
        else if (counts[door] >= clientConnectionsMax) {
          return Effect.sync(() => refuse(socket, clientConnectionsMax))
        } else counts[door] += 1
        const connection = new ClientConnection(socket, nowMillis, clientStallMillis)
        open.add(connection)
        const release = Effect.sync(() => {
          open.delete(connection)
          if (door === "client") places.leave(socket)
          else counts[door] -= 1
          connection.endSoon()
        })
        const serving = serve(connection.writes)
        const watched =
          door === "member"
            ? Effect.andThen(Effect.forkChild(closeWhenSilent(connection)), serving)
            : serving
        return Effect.asVoid(Effect.ensuring(watched, release))
      }),
    identified: (socket, caller, serve) =>
      Effect.suspend(() => {
        callers.set(socket, caller)
        return places.identify(socket, caller) ? Effect.asVoid(serve) : Effect.void
      })
  })
})

export const layer: Layer.Layer<
  ClientConnections,
  never,
  ClientQuotas | NodeBudgets | NodeConfig | Telemetry
> = Layer.effect(ClientConnections, make)
