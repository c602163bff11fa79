/**
 * What is between the nodes of a simulated cluster: links that are cut, and the weather on all others.
 * All chance comes from the seed; what nodes send each other still goes through a `MemoryNetwork`.
 */
import * as Effect from "effect/Effect"
import type { Pin } from "../../src/domain/Ids.ts"
import type { InstallSnapshot, Message } from "../../src/domain/raft/Message.ts"
import type {
  Caller,
  Exchange,
  MemoryNetwork,
  Station
} from "../../src/layers/peer/MemoryNetwork.ts"
import * as Claims from "./Claims.ts"
import type { Struck } from "./Findings.ts"
import type { Sim } from "./Sim.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"

/** Who is at the ends of its links. */
export interface Ends {
  readonly node: (name: string) => SimulatedNode
  /** By member id; a spare has one once it was admitted. */
  readonly nameOf: ReadonlyMap<number, string>
  readonly sim: Sim
}

/** What may become of a message or of an answer; as a number each. */
export type Weather = Record<"loss" | "repeat" | "delayMillis" | "reorder" | "answers", number>

const calm: Weather = { loss: 0, repeat: 0, delayMillis: 1, reorder: 0, answers: 0 }
/** Five founders at most, two spares and a guest, each admitted once. */
const ids = [1, 2, 3, 4, 5, 6, 7, 8]

export class SimulatedNetwork {
  readonly weather: Weather = { ...calm, delayMillis: 2 }
  /** Told of each message, or answer, that meets it. */
  readonly meets: { [Kind in keyof Weather]?: Struck } = {}
  /** Pieces of snapshots, until a connection breaks. */
  private breaking = { pieces: Number.POSITIVE_INFINITY, struck: (): void => {} }
  /** How many have cut it, by "from to"; a cut that ends after `heal` finds a map that nothing uses. */
  private cuts = new Map<string, number>()
  /** By "receiver sender": messages that were accepted, and the newest life of the sender among them. */
  private readonly accepted = new Map<string, { readonly count: number; readonly life: number }>()
  /** The node that a sender reaches in the place of a member that is off. */
  standIn: (ends: Pick<Message, "from" | "to">) => Station | undefined = () => undefined
  private readonly network: MemoryNetwork
  private readonly ends: Ends

  constructor(network: MemoryNetwork, ends: Ends) {
    this.network = network
    this.ends = ends
    network.exchange = (exchange, answer) => this.exchanged(exchange, answer)
    network.piece = (message) => this.piece(message)
    const stationOf = network.stationOf.bind(network)
    network.stationOf = (message, caller) =>
      this.isCut(message.from, message.to) ? undefined : stationOf(message, caller)
    const stationAt = network.stationAt.bind(network)
    network.stationAt = (ends) => stationAt(ends) ?? this.standIn(ends)
    network.reaches = (from, to) => this.reaches(from, to)
    network.fate = (message) => {
      const from = this.member(message.from)
      // It has no power any more.
      if (from === undefined || from.isOff) return []
      const { life } = from
      for (const millis of this.delays(message)) {
        ends.sim.after(millis, () => from.hasLost(life) || this.arrive(message, life))
      }
      return []
    }
  }

  /** `undefined` of one that is no member yet: nothing is cut between it and others. */
  idOf(name: string): number | undefined {
    return [...this.ends.nameOf].find(([, other]) => other === name)?.[0]
  }

  /** Neither way is cut. */
  reaches(one: number, other: number): boolean {
    return !this.isCut(one, other) && !this.isCut(other, one)
  }

  /** What is sent from the one to the other is lost, until the function that it returns is called. */
  cut(from: number, to: number): () => void {
    const link = `${from} ${to}`
    const { cuts } = this
    const add = (more: number) => cuts.set(link, (cuts.get(link) ?? 0) + more)
    add(1)
    return () => void add(-1)
  }

  /** The same both ways, between it and everybody. */
  isolate(id: number): () => void {
    const others = ids.filter((other) => other !== id)
    const joins = others.flatMap((other) => [this.cut(id, other), this.cut(other, id)])
    return () => {
      for (const join of joins) join()
    }
  }

  /** Nothing is lost or late any more, but for those who are not to work. */
  heal(isolated: ReadonlyArray<string>): void {
    Object.assign(this.weather, calm)
    this.cuts = new Map()
    for (const name of isolated) {
      const id = this.idOf(name)
      if (id !== undefined) this.isolate(id)
    }
  }

  /** The connection of a snapshot breaks after so many pieces. */
  breaksAfter(pieces: number, struck: Struck): void {
    this.breaking = { pieces, struck }
  }

  /** Arrives now, from a node with this key that says to be its sender; without one it has the true key. */
  forge(message: Message, shown?: Pin): void {
    const { from } = message
    const known = this.network.callerOf(from) ?? Claims.callerOf(from)
    const caller = shown === undefined ? known : { ...known, pin: shown }
    this.member(message.to)?.processor.scheduleTask(
      () => void this.network.deliver(message, caller)
    )
  }

  /** Arrives now, outside the turns of the receiver: if that refuses the caller, nothing has happened. */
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
    if (this.isCut(message.from, message.to) || this.met("loss", numbers.next() < loss)) return []
    const copies = this.met("repeat", numbers.next() < repeat) ? 2 : 1
    return Array.from({ length: copies }, () => {
      const isLate = this.met("reorder", reorder > 0 && numbers.below(3) === 0)
      const millis = numbers.below(delayMillis + 1)
      this.met("delayMillis", millis > 2)
      return millis + (isLate ? numbers.below(60) : 0)
    })
  }

  private met(kind: keyof Weather, isMet: boolean): boolean {
    if (isMet) this.meets[kind]?.()
    return isMet
  }

  /** In this life of the sender, or a later one, this member has accepted a message of it. */
  hasAccepted(member: number, from: number, life: number): boolean {
    return (this.accepted.get(`${member} ${from}`)?.life ?? 0) >= life
  }

  /** How many messages this member has accepted of another one. */
  acceptedCount(member: number, from: number): number {
    return this.accepted.get(`${member} ${from}`)?.count ?? 0
  }

  private arrive(message: Message, life: number): void {
    const { network } = this
    const { sim } = this.ends
    const { from, to } = message
    this.member(to)?.processor.scheduleTask(() => {
      const isAccepted = network.deliver(message)
      if (isAccepted) this.accept({ from, to }, life)
      if (isAccepted || sim.numbers.below(2) === 0) return
      network.stationOf({ from: to, to: from })?.receiver.unreachable(to)
    })
  }

  private accept({ from, to }: Pick<Message, "from" | "to">, life: number): void {
    const ends = `${to} ${from}`
    const before = this.accepted.get(ends) ?? { count: 0, life: 0 }
    this.accepted.set(ends, { count: before.count + 1, life: Math.max(before.life, life) })
  }

  /** The node that is asked answers in its own time, if it does. */
  private exchanged<A>({ from, to }: Exchange, answer: Effect.Effect<A>): Effect.Effect<A> {
    return Effect.gen({ self: this }, function* () {
      yield* this.carried(from, to)
      const node = this.ends.node(to)
      if (node.isOff) return yield* Effect.never
      const given = yield* node.processor.run(answer)
      yield* this.carried(to, from)
      return given
    })
  }

  /** As long as a message takes; never ends if it is lost. */
  private carried(from: string, to: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { numbers } = this.ends.sim
      const isCut = this.isCut(this.idOf(from), this.idOf(to))
      const isLost = isCut || this.met("loss", numbers.next() < this.weather.loss)
      return isLost ? Effect.never : this.late
    })
  }

  /** Of a snapshot, sent when its sender has a turn. Nothing of a stream is lost: it breaks instead. */
  private piece({ from, to }: InstallSnapshot): Effect.Effect<void, "broken"> {
    return Effect.gen({ self: this }, function* () {
      const sender = this.member(from)!
      if (!sender.isOff) yield* sender.processor.run(Effect.void)
      if (sender.isOff || this.isCut(from, to)) return yield* Effect.fail("broken" as const)
      if (this.breaking.pieces-- === 0) {
        this.breaking.struck()
        return yield* Effect.fail("broken" as const)
      }
      yield* this.late
    })
  }

  private get late(): Effect.Effect<void> {
    return Effect.suspend(() =>
      Effect.sleep(this.ends.sim.numbers.below(this.weather.delayMillis + 1))
    )
  }
}
