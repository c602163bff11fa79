/**
 * The network of a simulated cluster: cut links, and loss, delay and duplication ("weather") on the others.
 * A link can also have a rate. All randomness comes from the seed. Messages still pass through a
 * `MemoryNetwork`.
 */
import * as Effect from "effect/Effect"
import type { MemberId, Pin } from "../../src/domain/Ids.ts"
import type { InstallSnapshot, Message } from "../../src/domain/replication/raft/Message.ts"
import type {
  Caller,
  Exchange,
  MemoryNetwork,
  Station
} from "../../src/layers/replication/peer/MemoryNetwork.ts"
import * as Claims from "./Claims.ts"
import type { Struck } from "./Findings.ts"
import { type LinkLimits, MeteredLink } from "./links/MeteredLink.ts"
import type { Sim } from "./Sim.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"

/** The nodes that the network connects. */
export interface Ends {
  readonly node: (name: string) => SimulatedNode
  /** Node names by member id. A spare gets an id when it is admitted. */
  readonly nameOf: ReadonlyMap<number, string>
  readonly sim: Sim
}

/** The current strength of each fault that affects messages and answers. */
export type Weather = Record<"loss" | "repeat" | "delayMillis" | "reorder" | "answers", number>

const calm: Weather = { loss: 0, repeat: 0, delayMillis: 1, reorder: 0, answers: 0 }
/** Enough ids for five founders, two spares and a guest, each admitted once. */
const ids = [1, 2, 3, 4, 5, 6, 7, 8]

export class SimulatedNetwork {
  readonly weather: Weather = { ...calm, delayMillis: 2 }
  /** Callbacks for each message or answer that a kind of weather affects. */
  readonly meets: { [Kind in keyof Weather]?: Struck } = {}
  /** How much later than usual each member gets its Raft messages, in milliseconds. */
  readonly lateMillis = new Map<number, number>()
  /** The number of snapshot pieces left until a connection breaks. */
  private breaking = { pieces: Number.POSITIVE_INFINITY, struck: (): void => {} }
  /** Active cuts per link, keyed by "from to". A cut that ends after `heal` updates a discarded map. */
  private cuts = new Map<string, number>()
  /** The links that have a rate, keyed by "from to". */
  private readonly metered = new Map<string, MeteredLink>()
  /** Keyed by "receiver sender": the number of accepted messages, and the sender's newest life among them. */
  private readonly accepted = new Map<string, { readonly count: number; readonly life: number }>()
  /** Returns the node that receives messages instead of a member that is off. */
  standIn: (ends: Pick<Message, "from" | "to">) => Station | undefined = () => undefined
  private readonly network: MemoryNetwork
  private readonly ends: Ends

  constructor(network: MemoryNetwork, ends: Ends) {
    this.network = network
    this.ends = ends
    network.exchange = (exchange, answer) => this.exchange(exchange, answer)
    network.piece = (message) => this.piece(message)
    const stationOf = network.stationOf.bind(network)
    network.stationOf = (message, caller) =>
      this.isCut(message.from, message.to) ? undefined : stationOf(message, caller)
    const stationAt = network.stationAt.bind(network)
    network.stationAt = (ends) => stationAt(ends) ?? this.standIn(ends)
    network.reaches = (from, to) => this.reaches(from, to)
    network.fate = (message) => {
      const from = this.member(message.from)
      // A node without power sends nothing.
      if (from === undefined || from.isOff) return []
      const { life } = from
      const link = this.metered.get(`${message.from} ${message.to}`)
      // The sender's queue holds nothing while there is no connection.
      if (link !== undefined && !this.isCut(message.from, message.to)) link.send(message, life)
      else {
        for (const millis of this.delays(message)) {
          ends.sim.after(millis, () => from.hasLost(life) || this.arrive(message, life))
        }
      }
      return []
    }
  }

  /** Returns `undefined` for a node that is not a member yet. The links of such a node are never cut. */
  idOf(name: string): number | undefined {
    return [...this.ends.nameOf].find(([, other]) => other === name)?.[0]
  }

  /** Returns true if neither direction is cut. */
  reaches(one: number, other: number): boolean {
    return !this.isCut(one, other) && !this.isCut(other, one)
  }

  /** Whether both members run, reach each other, and accept each other's keys. */
  isLinked(one: number | undefined, other: number): boolean {
    const hears = (from: number, to: number) =>
      this.member(to)?.isOff === false &&
      this.network.stationOf({ from: from as MemberId, to: to as MemberId }) !== undefined
    return one !== undefined && hears(one, other) && hears(other, one)
  }

  /** Drops all messages from `from` to `to` until the returned function is called. */
  cut(from: number, to: number): () => void {
    const link = `${from} ${to}`
    const { cuts } = this
    const add = (more: number) => cuts.set(link, (cuts.get(link) ?? 0) + more)
    add(1)
    return () => void add(-1)
  }

  /** Like `cut`, but in both directions and between this node and all others. */
  isolate(id: number): () => void {
    const others = ids.filter((other) => other !== id)
    const joins = others.flatMap((other) => [this.cut(id, other), this.cut(other, id)])
    return () => {
      for (const join of joins) join()
    }
  }

  /**
   * Gives the link from `from` to `to` a rate for the rest of the run. Like a TCP connection, the link then
   * keeps its messages in order, whatever the weather.
   */
  narrow(from: number, to: number, limits: LinkLimits): MeteredLink {
    const arrived: Array<readonly [Message, number]> = []
    const link = new MeteredLink(this.ends.sim, limits, (message, life) => {
      if (this.member(from)?.life !== life) return
      arrived.push([message, life])
      // Tasks run in a random order, so each takes the oldest message.
      this.member(to)?.processor.scheduleTask(() => this.receive(...arrived.shift()!))
    })
    this.metered.set(`${from} ${to}`, link)
    return link
  }

  /** Ends all loss, delays and cuts, then isolates the given nodes. */
  heal(isolated: ReadonlyArray<string>): void {
    Object.assign(this.weather, calm)
    this.cuts = new Map()
    for (const name of isolated) {
      const id = this.idOf(name)
      if (id !== undefined) this.isolate(id)
    }
  }

  /** Breaks a snapshot's connection after this many more pieces. */
  breaksAfter(pieces: number, struck: Struck): void {
    this.breaking = { pieces, struck }
  }

  /**
   * Delivers a forged message now. The caller presents the key `pin`, or the sender's real key by default.
   */
  forge(message: Message, pin?: Pin): void {
    const { from } = message
    const sender = this.network.callerOf(from) ?? Claims.callerOf(from)
    const caller = pin === undefined ? sender : { ...sender, pin: pin }
    this.member(message.to)?.processor.scheduleTask(
      () => void this.network.deliver(message, caller)
    )
  }

  /** Delivers a message now, outside the receiver's turns, so a refused caller leaves no trace in the run. */
  speak(message: Message, caller: Caller): boolean {
    return this.network.deliver(message, caller)
  }

  private member(id: number): SimulatedNode | undefined {
    const name = this.ends.nameOf.get(id)
    return name === undefined ? undefined : this.ends.node(name)
  }

  private isCut(from: number | undefined, to: number | undefined): boolean {
    return (this.cuts.get(`${from} ${to}`) ?? 0) > 0
  }

  private delays(message: Message): ReadonlyArray<number> {
    const { numbers } = this.ends.sim
    const { delayMillis, loss, reorder, repeat } = this.weather
    if (this.isCut(message.from, message.to) || this.recordHit("loss", numbers.next() < loss))
      return []
    const copies = this.recordHit("repeat", numbers.next() < repeat) ? 2 : 1
    return Array.from({ length: copies }, () => {
      const isLate = this.recordHit("reorder", reorder > 0 && numbers.below(3) === 0)
      const millis = numbers.below(delayMillis + 1)
      this.recordHit("delayMillis", millis > 2)
      return millis + (this.lateMillis.get(message.to) ?? 0) + (isLate ? numbers.below(60) : 0)
    })
  }

  private recordHit(kind: keyof Weather, isMet: boolean): boolean {
    if (isMet) this.meets[kind]?.()
    return isMet
  }

  /** Returns whether `member` has accepted a message that `from` sent in this life or a later one. */
  hasAccepted(member: number, from: number, life: number): boolean {
    return (this.accepted.get(`${member} ${from}`)?.life ?? 0) >= life
  }

  /** Returns the number of messages that `member` has accepted from `from`. */
  acceptedCount(member: number, from: number): number {
    return this.accepted.get(`${member} ${from}`)?.count ?? 0
  }

  private arrive(message: Message, life: number): void {
    this.member(message.to)?.processor.scheduleTask(() => this.receive(message, life))
  }

  private receive(message: Message, life: number): void {
    const { network } = this
    const { sim } = this.ends
    const { from, to } = message
    const isAccepted = network.deliver(message)
    if (isAccepted) this.accept({ from, to }, life)
    if (isAccepted || sim.numbers.below(2) === 0) return
    network.stationOf({ from: to, to: from })?.receiver.unreachable(to)
  }

  private accept({ from, to }: Pick<Message, "from" | "to">, life: number): void {
    const ends = `${to} ${from}`
    const before = this.accepted.get(ends) ?? { count: 0, life: 0 }
    this.accepted.set(ends, { count: before.count + 1, life: Math.max(before.life, life) })
  }

  /** Carries a request and its answer. The answer runs on the receiver's processor, and may never arrive. */
  private exchange<A>({ from, to }: Exchange, answer: Effect.Effect<A>): Effect.Effect<A> {
    return Effect.gen({ self: this }, function* () {
      yield* this.carry(from, to)
      const node = this.ends.node(to)
      if (node.isOff) return yield* Effect.never
      const response = yield* node.processor.run(answer)
      yield* this.carry(to, from)
      return response
    })
  }

  /** Waits for one message's delay. Never completes if the message is lost. */
  private carry(from: string, to: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { numbers } = this.ends.sim
      const isCut = this.isCut(this.idOf(from), this.idOf(to))
      const isLost = isCut || this.recordHit("loss", numbers.next() < this.weather.loss)
      return isLost ? Effect.never : this.delay
    })
  }

  /** Sends a snapshot piece on the sender's next turn. A stream never loses a piece; it breaks instead. */
  private piece({ from, to }: InstallSnapshot): Effect.Effect<void, "broken"> {
    return Effect.gen({ self: this }, function* () {
      const sender = this.member(from)!
      if (!sender.isOff) yield* sender.processor.run(Effect.void)
      if (sender.isOff || this.isCut(from, to)) return yield* Effect.fail("broken" as const)
      if (this.breaking.pieces-- === 0) {
        this.breaking.struck()
        return yield* Effect.fail("broken" as const)
      }
      yield* this.delay
    })
  }

  /** The time that one message takes. */
  get delay(): Effect.Effect<void> {
    return Effect.suspend(() =>
      Effect.sleep(this.ends.sim.numbers.below(this.weather.delayMillis + 1))
    )
  }
}
