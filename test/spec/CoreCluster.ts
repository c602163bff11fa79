/**
 * Three real nodes that replay the model's moves in order. For a move that needs messages (an election, an
 * append to one follower, an acknowledgement), the cluster delivers the exchange that the real core needs.
 * It drops every other message that the core sends meanwhile.
 */
import { invariant } from "../../src/domain/Invariant.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import * as Founding from "./CoreFounding.ts"
import { CoreNode } from "./CoreNode.ts"
import type { Move, Trace } from "./ModelTrace.ts"
import { textOf } from "./NodeView.ts"
import { type Planted, sound } from "./Planted.ts"

/** Enough heartbeats for the leader to find the common prefix and bring the follower up to date. */
const heartbeatsMax = 12
/** A voter in a later term forces the candidate to campaign again. */
const campaignsMax = 4

export class CoreCluster {
  private readonly nodes: ReadonlyMap<number, CoreNode>

  /** Sets up the model's initial state: node 1 leads term 1, and every node has applied its noop. */
  constructor(planted: Planted = sound) {
    this.nodes = new Map(Founding.ids.map((id) => [id, new CoreNode(id, planted)]))
    this.elect(1, 2)
    for (const follower of [2, 3]) this.replicate(1, follower)
    this.acknowledge(1, 2)
    for (const follower of [2, 3]) this.replicate(1, follower)
    for (const node of this.nodes.values()) {
      node.apply()
      node.keep()
    }
  }

  texts(): ReadonlyMap<number, string> {
    return new Map([...this.nodes].map(([id, node]) => [id, textOf(node.view())]))
  }

  does({ name, node, peer }: Move): void {
    switch (name) {
      case "init":
        return
      case "elect":
        return this.elect(node, peer)
      case "replicate":
        return this.replicate(node, peer)
      case "acknowledge":
        return this.acknowledge(node, peer)
      case "snapshot":
        return this.snapshot(node, peer)
      default: {
        invariant(isLocalMove(name), `the model has a move ${name}`)
        return this.node(node)[name]()
      }
    }
  }

  private node(id: number): CoreNode {
    const node = this.nodes.get(id)
    invariant(node !== undefined, `the cluster has a node ${id}`)
    return node
  }

  /** Delivers the vote request to this voter only, so that the third node does not learn of the election. */
  private elect(candidateId: number, voterId: number): void {
    const candidate = this.node(candidateId)
    for (let attempt = 0; attempt < campaignsMax && !candidate.leads; attempt += 1) {
      for (const request of addressedTo(voterId, candidate.campaign())) {
        for (const answer of addressedTo(candidateId, this.node(voterId).receive(request))) {
          this.drop(candidate, candidate.receive(answer))
        }
      }
    }
    invariant(candidate.leads, "a candidate that the model elects is elected")
  }

  private replicate(leaderId: number, followerId: number): void {
    const leader = this.node(leaderId)
    const follower = this.node(followerId)
    this.exchange(leader, follower, () => isInStep(leader, follower))
  }

  private snapshot(leaderId: number, followerId: number): void {
    const leader = this.node(leaderId)
    const follower = this.node(followerId)
    const { index } = Founding.snapshotOf(leader.durableState)
    this.exchange(leader, follower, () => follower.log.firstIndex() === index + 1)
  }

  private acknowledge(leaderId: number, followerId: number): void {
    const { vouched } = this.node(followerId)
    invariant(vouched?.to === leaderId, "the follower acknowledges entries")
    const leader = this.node(leaderId)
    this.drop(leader, leader.receive(vouched))
  }

  /** Sends heartbeats and delivers the messages that follow from them, until `isDone` is true. */
  private exchange(leader: CoreNode, follower: CoreNode, isDone: () => boolean): void {
    for (let beats = 0; beats < heartbeatsMax && !isDone(); beats += 1) {
      const inFlight = [...leader.tick()]
      while (inFlight.length > 0 && !isDone()) {
        const message = inFlight.shift()!
        if (message.to === follower.id) inFlight.push(...this.deliver(leader, follower, message))
        else this.drop(leader, [message])
      }
      this.drop(leader, inFlight)
    }
    invariant(isDone(), "a follower gets what the leader has")
  }

  /**
   * Delivers a message to the follower and its responses to the leader, and returns what the leader sends
   * next. A response that would advance the commit index is held back for the move `acknowledge`.
   */
  private deliver(leader: CoreNode, follower: CoreNode, message: Message): ReadonlyArray<Message> {
    const answers = isSnapshot(message)
      ? follower.receiveSnapshot(message, leader.durableState)
      : follower.receive(message)
    if (isSnapshot(message)) leader.snapshotEnded(message.to, "delivered")
    return addressedTo(leader.id, answers).flatMap((answer) => {
      const isAcknowledgement =
        answer._tag === "AppendResponse" && answer.rejectionHint === undefined
      if (isAcknowledgement) follower.vouchesFor(answer)
      return isAcknowledgement && leader.wouldCommit(answer.index) ? [] : leader.receive(answer)
    })
  }

  /** Drops messages. A dropped snapshot is reported to its sender, as the real transport would do. */
  private drop(sender: CoreNode, messages: ReadonlyArray<Message>): void {
    for (const message of messages) {
      if (isSnapshot(message)) sender.snapshotEnded(message.to, "failed")
    }
  }
}

const localMoves = [
  "accept",
  "admit",
  "apply",
  "batch",
  "begin",
  "compact",
  "drained",
  "drainTimesOut",
  "restart",
  "rotate"
] as const

const isLocalMove = (name: string): name is (typeof localMoves)[number] =>
  localMoves.some((move) => move === name)

const isSnapshot = (message: Message) => message._tag === "InstallSnapshot"

const addressedTo = (id: number, messages: ReadonlyArray<Message>) =>
  messages.filter((message) => message.to === id)

function isInStep(leader: CoreNode, follower: CoreNode): boolean {
  const lastIndex = leader.log.lastIndex()
  const hasLast =
    follower.log.lastIndex() === lastIndex &&
    follower.log.term(lastIndex) === leader.log.term(lastIndex)
  return hasLast && follower.commit >= leader.commit
}

/** Describes the first step at which the real nodes differ from the model, or returns `undefined`. */
export function departureFrom(trace: Trace, planted: Planted = sound): string | undefined {
  const cluster = new CoreCluster(planted)
  const expected = new Map<number, string>()
  const moves: Array<string> = []
  for (const { changed, move } of trace.steps) {
    moves.push(`${move.name} ${move.node} ${move.peer}`)
    for (const [id, text] of changed) expected.set(id, text)
    let problem: string | undefined
    try {
      cluster.does(move)
    } catch (error) {
      problem = String(error)
    }
    for (const [id, text] of cluster.texts()) {
      if (text !== expected.get(id))
        problem ??= `node ${id}\n  model ${expected.get(id)}\n  core  ${text}`
    }
    if (problem !== undefined) return `trace ${trace.name}\n${moves.join("\n")}\n${problem}`
  }
  return undefined
}
