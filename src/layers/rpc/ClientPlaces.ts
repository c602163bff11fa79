/**
 * Gives each connection at the port for clients a place (SPEC §9).
 *
 * Clients with access have a share of the places. Connections that have not identified themselves, and
 * clients without access, have few places, where the next connection replaces the oldest one. So nobody can
 * keep a client out by holding connections. Proof: `test/layers/rpc/ClientConnections.test.ts`,
 * `test/security/Strangers.test.ts`.
 */
import type { Socket } from "node:net"
import type { Caller } from "../../domain/access/Judgement.ts"
import { type Holder, type Shares, shareOf, strangersShareOf } from "../../domain/shares/Shares.ts"

export interface Options {
  readonly shares: Shares
  readonly holderOf: (caller: Caller) => Holder | undefined
  readonly connectionsMax: number
  /** Closes a connection that has no place any more. */
  readonly refuse: (socket: Socket, connectionsMax: number) => void
}

const one = { connections: 1 } as const

/** Mutable: one per node. */
export class ClientPlaces {
  private readonly options: Options
  /** The oldest first, as in `strangers`. */
  private readonly newcomers = new Set<Socket>()
  private readonly strangers = new Map<Socket, Caller>()
  private readonly clients = new Map<Socket, Holder | undefined>()

  constructor(options: Options) {
    this.options = options
  }

  /** Adds a connection whose client is unknown yet. */
  enter(socket: Socket): void {
    const max = shareOf(this.options.connectionsMax)
    if (this.newcomers.size >= max) this.replace(this.newcomers, max)
    this.newcomers.add(socket)
  }

  /** Returns false if the client has too many connections. */
  identify(socket: Socket, caller: Caller): boolean {
    this.newcomers.delete(socket)
    const holder = this.options.holderOf(caller)
    if (holder !== "strangers") return this.count(socket, holder)
    const max = strangersShareOf(this.options.connectionsMax)
    if (this.strangers.size >= max) this.lookAgain()
    if (this.strangers.size >= max) this.replace(this.strangers, max)
    this.strangers.set(socket, caller)
    return true
  }

  leave(socket: Socket): void {
    this.newcomers.delete(socket)
    this.strangers.delete(socket)
    if (!this.clients.has(socket)) return
    this.options.shares.give(one, this.clients.get(socket))
    this.clients.delete(socket)
  }

  private count(socket: Socket, holder: Holder | undefined): boolean {
    const full = this.options.shares.take(one, holder)
    if (full === undefined) this.clients.set(socket, holder)
    else this.options.refuse(socket, full.max)
    return full === undefined
  }

  /** Some strangers may have received access since they connected. */
  private lookAgain(): void {
    for (const [socket, caller] of this.strangers) {
      const holder = this.options.holderOf(caller)
      if (holder === "strangers") continue
      this.strangers.delete(socket)
      this.count(socket, holder)
    }
  }

  private replace(places: Set<Socket> | Map<Socket, Caller>, max: number): void {
    const [oldest] = places.keys()
    if (oldest === undefined) return
    places.delete(oldest)
    this.options.refuse(oldest, max)
  }
}
