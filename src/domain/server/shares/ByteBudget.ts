/**
 * Limits the bytes that a node buffers for clients: in total, per client and per connection (SPEC §9). There
 * are separate budgets for reads, for the results of writes, and for incomplete requests.
 *
 * A reservation waits in a queue of its connection until enough bytes are free, and the queues take turns.
 * The limits are never exceeded, every reservation is released, and no reservation waits forever.
 * Proof: `ByteBudget.test.ts`.
 */
import type { Pin } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { shareOf } from "./Quotas.ts"

/** The maximum number of reserved bytes, for one connection and for the whole node. */
export interface Limits {
  readonly connection: number
  readonly node: number
}

interface Options {
  /**
   * Lets a reservation overtake a larger one that waits. Set this if a slow link can hold the bytes, and the
   * order does not matter. The overtaking pauses while the larger one would fit without its overtakers.
   */
  readonly allowsOvertaking?: boolean
}

interface Reservation {
  readonly bytes: number
  /** The client that sent the request. A member's connection carries the requests of many clients. */
  readonly caller?: Pin | undefined
  /** Identifies the bytes in `giveBack`, if the connection can hold several reservations. */
  readonly holder?: object
  readonly granted: () => void
  /** Runs instead of `granted` after `refuseAll`. */
  readonly refused?: () => void
}

/** The three limits, from the narrowest to the widest. */
type Level = "connection" | "client" | "node"

/** The pending reservations of one connection. With `allowsOvertaking`, each size has its own queue. */
interface Queue {
  readonly connection: ConnectionBudget
  /** The size of the reservations, or 0 if the queue takes every size. */
  readonly size: number
  /** Never empty. */
  readonly waiting: Array<Reservation>
  /** A later turn has a higher number. */
  readonly turn: number
  /** The bytes that the overtakers of this turn still hold, under each limit. */
  readonly overtakenBytes: Record<Level, number>
}

/** A granted reservation that has overtaken a larger one, with the bytes that it still holds. */
interface Overtaker {
  readonly queue: Queue
  bytes: number
}

/** The bytes that one connection has reserved, and its pending reservations. Mutable. */
export class ConnectionBudget {
  bytes = 0
  /** The queues, by their `size`. */
  readonly queues: Map<number, Queue> = new Map()
  /** The pin (public key hash) of the client, or `undefined` if the connection presented no key. */
  readonly client: Pin | undefined

  constructor(client?: Pin) {
    this.client = client
  }
}

/** One budget, shared by all connections of a node. Mutable. */
export class ByteBudget {
  private readonly limits: Limits
  private readonly allowsOvertaking: boolean
  private readonly clientBytesMax: number
  private bytes = 0
  /** The bytes that each client has reserved. A client without a reservation is not in this map. */
  private readonly clientUsage = new Map<Pin, number>()
  /** The queues of all connections, in the order in which they are served. */
  private readonly turns: Array<Queue> = []
  private turnCount = 0
  /** The overtakers, by their holder. */
  private readonly overtakers = new WeakMap<object, Array<Overtaker>>()
  private isGranting = false

  constructor(limits: Limits, { allowsOvertaking = false }: Options = {}) {
    invariant(limits.connection <= limits.node, "the connection limit is within the node limit")
    this.limits = limits
    this.allowsOvertaking = allowsOvertaking
    this.clientBytesMax = Math.max(limits.connection, shareOf(limits.node))
  }

  /** The bytes that all connections have reserved. */
  get bytesTaken(): number {
    return this.bytes
  }

  /**
   * If the bytes are available and no reservation is waiting, reserves the bytes and returns true.
   *
   * A reservation of 0 bytes only keeps the order: it waits only behind one of its caller and connection.
   */
  takeNow(connection: ConnectionBudget, bytes: number, caller?: Pin): boolean {
    invariant(bytes <= this.limits.connection, "a reservation is within the connection limit")
    if (bytes === 0)
      return !connection.queues.get(0)?.waiting.some((earlier) => earlier.caller === caller)
    if (this.turns.length > 0 || this.fullLevelOf(connection, bytes) !== undefined) return false
    this.add(connection, bytes)
    return true
  }

  /**
   * Like `takeNow`, but queues the reservation before it returns false. Only a queued reservation gets a call
   * to its `granted` callback, once its bytes are reserved. That call can happen before this method returns.
   */
  take(connection: ConnectionBudget, reservation: Reservation): boolean {
    if (this.takeNow(connection, reservation.bytes, reservation.caller)) return true
    const size = this.sizeOf(reservation)
    const queue = connection.queues.get(size)
    if (queue === undefined) this.beginTurn(connection, size, [reservation])
    else queue.waiting.push(reservation)
    this.grant()
    return false
  }

  /** Cancels a pending reservation. */
  withdraw(connection: ConnectionBudget, reservation: Reservation): void {
    const queue = connection.queues.get(this.sizeOf(reservation))
    const at = queue?.waiting.indexOf(reservation) ?? -1
    if (queue === undefined || at < 0) return
    queue.waiting.splice(at, 1)
    if (queue.waiting.length === 0) this.endTurn(queue)
    this.grant()
  }

  /** Cancels all pending reservations of a caller on this connection together, so that none overtakes. */
  refuseAll(connection: ConnectionBudget, caller: Pin | undefined): void {
    const refused: Array<Reservation> = []
    for (const queue of connection.queues.values()) {
      const { waiting } = queue
      for (const each of waiting.splice(0)) (each.caller === caller ? refused : waiting).push(each)
      if (waiting.length === 0) this.endTurn(queue)
    }
    for (const each of refused) each.refused?.()
    this.grant()
  }

  /** True while any connection has a pending reservation. */
  get isWaitedFor(): boolean {
    return this.turns.length > 0
  }

  /** True while a connection waits for the node-wide limit, and not for its own limit or its client's. */
  get isExhausted(): boolean {
    return this.turns.some(
      ({ connection, waiting }) => this.fullLevelOf(connection, waiting[0]!.bytes) === "node"
    )
  }

  giveBack(connection: ConnectionBudget, bytes: number, holder: object = connection): void {
    this.add(connection, -bytes)
    const overtakers = this.overtakers.get(holder)
    for (let rest = bytes; rest > 0 && overtakers !== undefined && overtakers.length > 0; ) {
      const overtaker = overtakers[0]!
      const part = Math.min(rest, overtaker.bytes)
      this.countOvertaking(overtaker.queue, -part)
      overtaker.bytes -= part
      rest -= part
      if (overtaker.bytes === 0) overtakers.shift()
    }
    this.grant()
  }

  private sizeOf({ bytes }: Reservation): number {
    return this.allowsOvertaking ? bytes : 0
  }

  private beginTurn(connection: ConnectionBudget, size: number, waiting: Array<Reservation>): void {
    const overtakenBytes = { connection: 0, client: 0, node: 0 }
    const queue = { connection, size, waiting, turn: this.turnCount++, overtakenBytes }
    connection.queues.set(size, queue)
    this.turns.push(queue)
  }

  private endTurn(queue: Queue): void {
    queue.connection.queues.delete(queue.size)
    this.turns.splice(this.turns.indexOf(queue), 1)
  }

  private freeBytes({ bytes, client }: ConnectionBudget, level: Level): number {
    if (level === "connection") return this.limits.connection - bytes
    if (level === "node") return this.limits.node - this.bytes
    return this.clientBytesMax - (client === undefined ? 0 : (this.clientUsage.get(client) ?? 0))
  }

  /** Returns the narrowest limit that the bytes would exceed. */
  private fullLevelOf(connection: ConnectionBudget, bytes: number): Level | undefined {
    if (bytes > this.freeBytes(connection, "connection")) return "connection"
    if (bytes > this.freeBytes(connection, "client")) return "client"
    return bytes > this.freeBytes(connection, "node") ? "node" : undefined
  }

  /**
   * Returns the first queue that can be served. A queue that waits for a limit holds back the later queues
   * under that limit, or small reservations would starve it. With `allowsOvertaking`, it does so only if it
   * would fit without its overtakers. Until then it waits for other holders, which may be slow.
   */
  private nextTurn(): Queue | undefined {
    let heldBack: Set<ConnectionBudget | Pin | undefined> | undefined
    for (const queue of this.turns) {
      const { connection, overtakenBytes } = queue
      const { bytes } = queue.waiting[0]!
      if (bytes > 0 && (heldBack?.has(connection) || heldBack?.has(connection.client))) continue
      const level = this.fullLevelOf(connection, bytes)
      if (level === undefined) return queue
      if (
        this.allowsOvertaking &&
        bytes > this.freeBytes(connection, level) + overtakenBytes[level]
      )
        continue
      if (level === "node") return undefined
      heldBack ??= new Set()
      heldBack.add(level === "client" ? connection.client : connection)
    }
    return undefined
  }

  /** Charges an overtaker's bytes to the earlier turns of larger sizes. Returns whether there are any. */
  private countOvertaking({ connection, size, turn }: Queue, bytes: number): boolean {
    let hasOvertaken = false
    for (const earlier of this.turns) {
      if (earlier.turn >= turn) break
      if (earlier.size <= size) continue
      hasOvertaken = true
      earlier.overtakenBytes.node += bytes
      if (earlier.connection.client === connection.client) earlier.overtakenBytes.client += bytes
      if (earlier.connection === connection) earlier.overtakenBytes.connection += bytes
    }
    return hasOvertaken
  }

  private add(connection: ConnectionBudget, bytes: number): void {
    connection.bytes += bytes
    this.bytes += bytes
    const { client } = connection
    if (client !== undefined) {
      const clientBytes = (this.clientUsage.get(client) ?? 0) + bytes
      if (clientBytes === 0) this.clientUsage.delete(client)
      else this.clientUsage.set(client, clientBytes)
    }
    invariant(connection.bytes >= 0 && this.bytes >= 0, "only reserved bytes are released")
  }

  /**
   * Grants the pending reservations that fit. If a `granted` callback releases bytes, this method is called
   * again while it is still running. The flag `isGranting` makes that nested call return at once.
   */
  private grant(): void {
    if (this.isGranting) return
    this.isGranting = true
    for (let next = this.next(); next !== undefined; next = this.next()) next.granted()
    this.isGranting = false
  }

  /** Reserves the bytes of the next pending reservation that fits, and returns that reservation. */
  private next(): Reservation | undefined {
    const queue = this.nextTurn()
    if (queue === undefined) return undefined
    const { connection, size, waiting } = queue
    const next = waiting.shift()!
    const { bytes, holder = connection } = next
    this.add(connection, bytes)
    if (this.countOvertaking(queue, bytes))
      this.overtakers.set(holder, [...(this.overtakers.get(holder) ?? []), { queue, bytes }])
    // A reservation of 0 bytes takes nothing from other connections, so it needs no turn of its own.
    if (waiting[0]?.bytes === 0) return next
    this.endTurn(queue)
    if (waiting.length > 0) this.beginTurn(connection, size, waiting)
    return next
  }
}
