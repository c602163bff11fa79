/**
 * Divides the limited number of connections on the client port among the clients (SPEC §9).
 *
 * Each client that has been granted access has its own share of the connections. Two more shares are pooled:
 * one for all unidentified connections, and a smaller one for all clients without access. When a pooled share
 * is full, a new connection evicts the oldest connection in that share. An attacker therefore cannot lock a
 * client out by holding connections open.
 * Proof: `test/layers/server/rpc/ClientConnections.test.ts`, `test/security/Strangers.test.ts`.
 */
import type { Socket } from "node:net"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import {
  type Holder,
  type Quotas,
  shareOf,
  strangersShareOf
} from "../../../domain/server/shares/Quotas.ts"

export interface Options {
  readonly shares: Quotas
  readonly holderOf: (caller: Caller) => Holder | undefined
  readonly connectionsMax: number
  /** Closes a connection that exceeds a connection limit or was evicted. */
  readonly refuse: (socket: Socket, connectionsMax: number) => void
}

/** The pooled shares stop growing at these sizes, because anyone who can reach the port can fill them. */
const newcomersMax = 256
const strangersMax = 16

const oneConnection = { connections: 1 } as const

/** Tracks the client connections of one node against the connection limits. Mutable. */
export class ConnectionQuotas {
  private readonly options: Options
  /**
   * `newcomers` holds the connections that are not identified yet. `strangers` holds the connections of
   * clients without access. Both are ordered oldest first.
   */
  private readonly newcomers = new Set<Socket>()
  private readonly strangers = new Map<Socket, Caller>()
  private readonly clients = new Map<Socket, Holder | undefined>()

  constructor(options: Options) {
    this.options = options
  }

  /** Adds a connection whose client is not identified yet. */
  enter(socket: Socket): void {
    const max = Math.min(shareOf(this.options.connectionsMax), newcomersMax)
    if (this.newcomers.size >= max) this.evictOldest(this.newcomers, max)
    this.newcomers.add(socket)
  }

  /** Moves a connection to its caller's share. Returns false if that client has too many connections. */
  identify(socket: Socket, caller: Caller): boolean {
    this.leave(socket)
    const holder = this.options.holderOf(caller)
    if (holder !== "strangers") return this.count(socket, holder)
    const max = Math.min(strangersShareOf(this.options.connectionsMax), strangersMax)
    if (this.strangers.size >= max) this.promoteStrangers()
    if (this.strangers.size >= max) this.evictOldest(this.strangers, max)
    this.strangers.set(socket, caller)
    return true
  }

  leave(socket: Socket): void {
    this.newcomers.delete(socket)
    this.strangers.delete(socket)
    if (!this.clients.has(socket)) return
    this.options.shares.give(oneConnection, this.clients.get(socket))
    this.clients.delete(socket)
  }

  private count(socket: Socket, holder: Holder | undefined): boolean {
    const full = this.options.shares.take(oneConnection, holder)
    if (full === undefined) this.clients.set(socket, holder)
    else this.options.refuse(socket, full.max)
    return full === undefined
  }

  /**
   * Finds clients that gained access after they connected, and moves each client's connections from
   * `strangers` to that client's own share.
   */
  private promoteStrangers(): void {
    for (const [socket, caller] of this.strangers) {
      const holder = this.options.holderOf(caller)
      if (holder === "strangers") continue
      this.strangers.delete(socket)
      this.count(socket, holder)
    }
  }

  private evictOldest(places: Set<Socket> | Map<Socket, Caller>, max: number): void {
    const [oldest] = places.keys()
    if (oldest === undefined) return
    places.delete(oldest)
    this.options.refuse(oldest, max)
  }
}
