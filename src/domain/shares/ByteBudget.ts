/**
 * Bounds the bytes that a node buffers for clients: for all of them, for each client and for each connection
 * (SPEC §9). Answers and incomplete requests have a budget each.
 *
 * A request for bytes waits until there is room. Connections take turns, and none overtakes the connection
 * that has waited longest for room of the node. What must never happen: more bytes than the limit, room that
 * is never returned, a connection that waits for ever. Proof: `ByteBudget.test.ts`.
 */
import type { Pin } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import { shareOf } from "./Shares.ts"

/** In bytes. */
export interface Limits {
  readonly connection: number
  readonly node: number
}

interface Waiting {
  readonly bytes: number
  readonly granted: () => void
}

/** Mutable: the bytes that one connection uses, and its requests for more. */
export class ConnectionBudget {
  bytes = 0
  readonly waiting: Array<Waiting> = []
  /** `undefined` if it has shown no key. */
  readonly client: Pin | undefined

  constructor(client?: Pin) {
    this.client = client
  }
}

/** Mutable: one per node. */
export class ByteBudget {
  private readonly limits: Limits
  private readonly clientBytesMax: number
  private bytes = 0
  /** Clients that use no bytes are absent. */
  private readonly ofClients = new Map<Pin, number>()
  /** Connections that wait, in turn. */
  private readonly turns: Array<ConnectionBudget> = []
  private isGranting = false

  constructor(limits: Limits) {
    invariant(limits.connection <= limits.node, "a node has room for the answers of one connection")
    this.limits = limits
    this.clientBytesMax = Math.max(limits.connection, shareOf(limits.node))
  }

  /** The bytes that all connections use. */
  get bytesTaken(): number {
    return this.bytes
  }

  /** Takes the bytes and returns true, or calls `granted` once it has. */
  take(connection: ConnectionBudget, waiting: Waiting): boolean {
    const { bytes } = waiting
    invariant(bytes <= this.limits.connection, "the largest answer fits")
    if (this.turns.length === 0 && this.fits(connection, bytes) && this.fitsNode(bytes)) {
      this.add(connection, bytes)
      return true
    }
    connection.waiting.push(waiting)
    if (connection.waiting.length === 1) this.turns.push(connection)
    this.grant()
    return false
  }

  /** Ends the wait of a request. */
  withdraw(connection: ConnectionBudget, waiting: Waiting): void {
    const at = connection.waiting.indexOf(waiting)
    if (at < 0) return
    connection.waiting.splice(at, 1)
    if (connection.waiting.length === 0) this.turns.splice(this.turns.indexOf(connection), 1)
    this.grant()
  }

  /** Does a connection wait? */
  get isWaitedFor(): boolean {
    return this.turns.length > 0
  }

  giveBack(connection: ConnectionBudget, bytes: number): void {
    this.add(connection, -bytes)
    this.grant()
  }

  private fits({ bytes: taken, client }: ConnectionBudget, bytes: number): boolean {
    const ofClient = client === undefined ? 0 : (this.ofClients.get(client) ?? 0)
    return taken + bytes <= this.limits.connection && ofClient + bytes <= this.clientBytesMax
  }

  private fitsNode(bytes: number): boolean {
    return this.bytes + bytes <= this.limits.node
  }

  private add(connection: ConnectionBudget, bytes: number): void {
    connection.bytes += bytes
    this.bytes += bytes
    const { client } = connection
    if (client !== undefined) {
      const ofClient = (this.ofClients.get(client) ?? 0) + bytes
      if (ofClient === 0) this.ofClients.delete(client)
      else this.ofClients.set(client, ofClient)
    }
    invariant(connection.bytes >= 0 && this.bytes >= 0, "what is given back was taken")
  }

  /** `granted` may return the bytes before this method ends. */
  private grant(): void {
    if (this.isGranting) return
    this.isGranting = true
    for (let next = this.next(); next !== undefined; next = this.next()) next.granted()
    this.isGranting = false
  }

  /** The next request that fits. */
  private next(): Waiting | undefined {
    const at = this.turns.findIndex((each) => this.fits(each, each.waiting[0]!.bytes))
    const connection = this.turns[at]
    const next = connection?.waiting[0]
    if (connection === undefined || next === undefined || !this.fitsNode(next.bytes)) {
      return undefined
    }
    this.add(connection, next.bytes)
    connection.waiting.shift()
    this.turns.splice(at, 1)
    if (connection.waiting.length > 0) this.turns.push(connection)
    return next
  }
}
