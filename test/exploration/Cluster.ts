/**
 * One state of the cluster, and the message exchanges that change it.
 *
 * An exchange delivers the messages between two nodes, and every other message is lost. Two kinds of message
 * stay in flight between moves: an acknowledgement that would commit an entry, and one delayed append.
 */
import type { LogIndex } from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import type { AppendResponse } from "../../src/domain/replication/raft/Message.ts"
import { type Budget, budgetNames } from "./Bounds.ts"
import type { Action } from "./NodeInput.ts"
import type { NodeState, NodeStates, Packet, Step } from "./NodeStates.ts"

/** A row starts with the three node states. These are the positions of its other parts. */
const acknowledgementsAt = 3
const delayedAt = 6
const spentAt = 7
const committedAt = 8
export const rowLength = 9

const noPacket = -1
const bitsPerBudget = 3
const budgetShifts = Object.fromEntries(budgetNames.map((name, at) => [name, at * bitsPerBudget]))
/** Enough for a heartbeat and for the probes that find the common prefix of two logs. */
const roundTripsMax = 16

export class Cluster {
  /** The complete state, as numbers. */
  readonly row = new Int32Array(rowLength)
  /** A bit for each witness that was shown since `load`. */
  witnesses = 0
  private readonly states: NodeStates

  /** Builds the initial state: node 1 leads term 1, and every node has applied its noop. */
  constructor(states: NodeStates) {
    this.states = states
    for (const id of [1, 2, 3]) this.row[id - 1] = states.initial(id).number
    this.row.fill(noPacket, acknowledgementsAt, spentAt)
    const requests = this.act(1, "campaign")!
    for (const request of requests) for (const vote of this.deliver(request)) this.deliver(vote)
    for (const follower of [2, 3]) this.replicate(1, follower)
    this.acknowledge(2)
    this.settle()
    this.act(1, "apply")
    for (const follower of [2, 3]) this.replicate(1, follower)
    this.settle()
    for (const id of [1, 2, 3]) this.act(id, "keep")
  }

  load(row: Int32Array): void {
    for (let at = 0; at < rowLength; at += 1) this.row[at] = row[at]!
    this.witnesses = 0
  }

  node(id: number): NodeState {
    return this.states.all[this.row[id - 1]!]!
  }

  /** The number of the longest log prefix that any node has ever committed (`Invariants.ts`). */
  get committed(): number {
    return this.row[committedAt]!
  }

  set committed(number: number) {
    this.row[committedAt] = number
  }

  spent(name: keyof Budget): number {
    return (this.row[spentAt]! >> budgetShifts[name]!) & ((1 << bitsPerBudget) - 1)
  }

  spend(name: keyof Budget): void {
    this.row[spentAt]! += 1 << budgetShifts[name]!
  }

  /** Returns the follower's acknowledgement that is in flight. */
  acknowledgementOf(follower: number): AppendResponse | undefined {
    const image = this.row[slotOf(follower)]!
    return image === noPacket ? undefined : (this.states.packet(image).message as AppendResponse)
  }

  /** Returns what the node sends, or `undefined` if the node refuses the action. */
  act(id: number, action: Action): ReadonlyArray<Packet> | undefined {
    return this.take(this.states.act(this.node(id), action))
  }

  crash(id: number, appliedIndex: number): void {
    this.take(this.states.crash(this.node(id), appliedIndex as LogIndex))
  }

  /** Campaigns with one voter until the candidate wins or reaches `termMax`. Returns whether it won. */
  elect(candidate: number, voter: number, termMax: number): boolean {
    while (!this.node(candidate).view.leads && this.node(candidate).view.term < termMax) {
      const request = addressedTo(voter, this.act(candidate, "campaign")!)
      invariant(request !== undefined, "a candidate asks every voter")
      const vote = addressedTo(candidate, this.deliver(request))
      if (vote !== undefined) this.deliver(vote)
    }
    return this.node(candidate).view.leads
  }

  /** Exchanges messages, starting with a heartbeat, until the follower acknowledges entries or a snapshot. */
  replicate(leader: number, follower: number): void {
    let sent = this.act(leader, "heartbeat")!
    for (let trips = 0; trips < roundTripsMax; trips += 1) {
      const request = this.pastEmptyProbe(addressedTo(follower, sent))
      const response = request && addressedTo(leader, this.deliver(request))
      if (response === undefined || this.holds(response)) return
      sent = this.deliver(response)
    }
    invariant(false, "a leader finds the end of a follower's log")
  }

  get hasDelayed(): boolean {
    return this.row[delayedAt] !== noPacket
  }

  /** Exchanges a heartbeat, and delays the append or snapshot that follows. Returns false if none follows. */
  delay(leader: number, follower: number): boolean {
    const heartbeat = addressedTo(follower, this.act(leader, "heartbeat")!)!
    const response = addressedTo(leader, this.deliver(heartbeat))
    const append = response && this.pastEmptyProbe(addressedTo(follower, this.deliver(response)))
    this.row[delayedAt] = append?.image ?? noPacket
    return this.hasDelayed
  }

  deliverDelayed(): void {
    const packet = this.states.packet(this.row[delayedAt]!)
    this.row[delayedAt] = noPacket
    for (const response of this.deliver(packet)) this.holds(response)
  }

  acknowledge(follower: number): void {
    const packet = this.states.packet(this.row[slotOf(follower)]!)
    this.row[slotOf(follower)] = noPacket
    this.deliver(packet)
  }

  /** Ends a move: delivers the acknowledgements that commit nothing, and lets the followers apply. */
  settle(): void {
    for (let id = 1; id <= 3; id += 1) {
      const acknowledgement = this.acknowledgementOf(id)
      if (acknowledgement === undefined) continue
      const { index, term, to } = acknowledgement
      const leader = this.node(to).view
      if (!leader.leads || leader.term !== term) this.row[slotOf(id)] = noPacket
      else if (index <= leader.commit || leader.log[index - 1]?.term !== term) this.acknowledge(id)
    }
    for (let id = 1; id <= 3; id += 1) {
      while (isFollowerBehind(this.node(id))) this.act(id, "apply")
    }
  }

  /**
   * A leader repeats a lost probe without its entries. Exchanges such a probe, and returns the append that
   * follows. Returns any other packet unchanged, and a probe whose acknowledgement could commit an entry.
   */
  private pastEmptyProbe(packet: Packet | undefined): Packet | undefined {
    if (packet?.message._tag !== "Append") return packet
    const { entries, from, previous, to } = packet.message
    const { commit, log, term } = this.node(from).view
    const acknowledged = Math.max(previous.index, this.node(to).view.commit)
    const canCommit = acknowledged > commit && log[acknowledged - 1]?.term === term
    if (entries.length > 0 || previous.index === log.length || canCommit) return packet
    const response = addressedTo(from, this.deliver(packet))
    return response && addressedTo(to, this.deliver(response))
  }

  /** Keeps an acknowledgement in flight instead of its sender's previous one. Returns false for the rest. */
  private holds({ image, message }: Packet): boolean {
    if (message._tag !== "AppendResponse" || message.rejectionHint !== undefined) return false
    this.row[slotOf(message.from)] = image
    return true
  }

  private deliver(packet: Packet): ReadonlyArray<Packet> {
    return this.take(this.states.receive(this.node(packet.message.to), packet))!
  }

  private take(step: Step | "refused"): ReadonlyArray<Packet> | undefined {
    if (step === "refused") return undefined
    this.row[step.state.id - 1] = step.state.number
    this.witnesses |= step.witnesses
    return step.sent
  }
}

const slotOf = (follower: number) => acknowledgementsAt + follower - 1

const isFollowerBehind = ({ view }: NodeState) => !view.leads && view.applied < view.commit

function addressedTo(id: number, packets: ReadonlyArray<Packet>): Packet | undefined {
  for (const packet of packets) if (packet.message.to === id) return packet
  return undefined
}
