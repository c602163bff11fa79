/** Raft cores with a node's options, on a network that a test can cut and that keeps the lost messages. */
import * as MembershipChange from "../../src/domain/replication/raft/MembershipChange.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { Proposed } from "../../src/domain/replication/raft/Proposing.ts"
import {
  draft,
  member,
  Node,
  type Start,
  settle,
  text
} from "../domain/replication/raft/support/Fixture.ts"

/** The options that `RaftEngineLive` sets and the fixture does not. */
export const asInNode = { preVote: true, checkQuorum: true } as const

/** Enough ticks for a leader to lose its quorum and for the other members to elect a new leader. */
export const electionTicksMax = 40

type Steps = ReadonlyArray<readonly [MembershipChange.Step["action"], number]>

export const proposeChange = (
  leader: Node,
  steps: Steps,
  transition: MembershipChange.Transition = "auto"
): Proposed => {
  const data = MembershipChange.encode({
    transition,
    steps: steps.map(([action, id]) => ({ action, member: member(id) })),
    context: new Uint8Array(0)
  })
  return leader.raft.propose([{ kind: "membership", data }])
}

/** Returns the writes that the node has applied, in order. */
export const writesOf = (node: Node): ReadonlyArray<string> =>
  node.applied.filter(({ kind }) => kind === "normal").map(text)

/** Returns the read indexes that the node has received, in order. */
export const readsOf = (node: Node) => node.readies.flatMap(({ readStates }) => readStates)

/** Mutable: one per test. Member `id` times out after `10 + id` ticks, so the lowest id campaigns first. */
export class Group {
  isCut: (message: Message) => boolean = () => false
  /** The messages that the network has cut, oldest first. A test can deliver them late. */
  readonly lost: Array<Message> = []
  private readonly nodes = new Map<number, Node>()
  private readonly start: Start

  /** Starts the members 1 to `count`. Unless `start` lists the voters, every member is a voter. */
  constructor(count: number, start: Start = {}) {
    const ids = Array.from({ length: count }, (_, offset) => offset + 1)
    this.start = { voters: ids, ...asInNode, ...start }
    for (const id of ids) this.open(id, {})
  }

  /** Returns a group in which member 1 leads term 1 and has committed its noop at index 1. */
  static led(count: number, start: Start = {}): Group {
    const group = new Group(count, start)
    group.node(1).raft.campaign()
    group.settle()
    return group
  }

  node(id: number): Node {
    return this.nodes.get(id)!
  }

  /** The ids of the members that consider themselves the leader. */
  get leaders(): ReadonlyArray<number> {
    return [...this.nodes.values()]
      .filter(({ status }) => status.role === "Leader")
      .map(({ id }) => id)
  }

  /** Cuts these members off from the rest. They still reach each other. */
  partition(...ids: ReadonlyArray<number>): void {
    this.isCut = ({ from, to }) => ids.includes(from) !== ids.includes(to)
  }

  heal(): void {
    this.isCut = () => false
  }

  /** Runs the members until no message is in flight. */
  settle(): void {
    settle([...this.nodes.values()], (message) => {
      if (!this.isCut(message)) return false
      this.lost.push(message)
      return true
    })
  }

  /** Delivers the messages even if their link is cut. */
  deliver(messages: ReadonlyArray<Message>): void {
    if (messages.length === 0) throw new Error("the scenario has no message to deliver")
    for (const message of messages) this.node(message.to).raft.step(message)
    this.settle()
  }

  /** Ticks these members, or all members if `ids` is omitted. The others are paused but still respond. */
  tick(count: number, ids: ReadonlyArray<number> = [...this.nodes.keys()]): void {
    for (let ticks = 0; ticks < count; ticks++) {
      for (const id of ids) this.node(id).raft.tick()
      this.settle()
    }
  }

  /** Proposes each write at member `id`, and lets the group settle after each. */
  write(id: number, ...contents: ReadonlyArray<string>): void {
    for (const content of contents) {
      this.accept(this.node(id).raft.propose([draft(content)]))
    }
  }

  change(id: number, steps: Steps, transition?: MembershipChange.Transition): void {
    this.accept(proposeChange(this.node(id), steps, transition))
  }

  /** Replaces the member with a new core that has only what the old one stored. It must not be compacted. */
  restart(id: number): Node {
    const { log } = this.node(id)
    return this.open(id, { stored: log.all(), hardState: log.hardState })
  }

  /** Removes the applied entries from the member's log, and offers a snapshot instead. */
  compact(id: number): void {
    const { log, status } = this.node(id)
    const { applied: index, membership } = status
    const snapshot = { index, term: log.term(index)!, membership }
    log.compactThrough(index)
    log.snapshotToSend = () => snapshot
  }

  private accept(proposed: Proposed): void {
    if (proposed._tag !== "Appended") throw new Error(JSON.stringify(proposed))
    this.settle()
  }

  private open(id: number, stored: Start): Node {
    const randomizedElectionTicks = () => 10 + id
    const node = new Node({ ...this.start, ...stored, id: member(id), randomizedElectionTicks })
    this.nodes.set(id, node)
    return node
  }
}
