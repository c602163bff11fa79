/**
 * The states that single nodes have reached, and the steps between them.
 *
 * A node is deterministic, and the same node state occurs in many cluster states. So the real code runs once
 * for each pair of a node state and an input, and the search looks the result up afterwards. Each step runs
 * on a node that is rebuilt from its fingerprint, so nothing outside the fingerprint can influence it.
 */
import type { CutoverState } from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import * as Founding from "../spec/CoreFounding.ts"
import { CoreNode } from "../spec/CoreNode.ts"
import type { NodeView } from "../spec/NodeView.ts"
import type { Planted } from "../spec/Planted.ts"
import { type Image, Images } from "./Images.ts"
import * as NodeInput from "./NodeInput.ts"
import * as Witnesses from "./Witnesses.ts"

export interface NodeState {
  /** The position in `NodeStates.all`. */
  readonly number: number
  readonly id: number
  readonly image: Image
  readonly view: NodeView
  readonly machine: CutoverState
  /** The image of each log entry, starting at index `view.base + 1`. */
  readonly entries: ReadonlyArray<Image>
  /** The image of the applied state. */
  readonly appliedState: Image
  /** A crash cannot set the applied index back below this index. */
  readonly durableIndex: number
  readonly steps: Map<number, Step | "refused">
}

export interface Step {
  readonly state: NodeState
  readonly sent: ReadonlyArray<Packet>
  /** A bit for each witness that this step shows. */
  readonly witnesses: number
}

/** A message that a node has sent. Equal messages are the same packet. */
export interface Packet {
  readonly image: Image
  readonly message: Message
}

const actionKeys = new Map(NodeInput.actionNames.map((action, at) => [action, -1 - at]))

export class NodeStates {
  readonly all: Array<NodeState> = []
  readonly images: Images
  private readonly planted: Planted
  private readonly byImage = new Map<Image, NodeState>()
  private readonly packets = new Map<Image, Packet>()

  constructor(planted: Planted) {
    this.planted = planted
    this.images = new Images([...Founding.constants, planted])
  }

  /** Returns the state of a node that has just been created. */
  initial(id: number): NodeState {
    return this.stateOf(new CoreNode(id, this.planted))
  }

  packet(image: Image): Packet {
    return this.packets.get(image)!
  }

  act(state: NodeState, action: NodeInput.Action): Step | "refused" {
    const key = actionKeys.get(action)!
    return state.steps.get(key) ?? this.run(state, key, { _tag: "Action", action })
  }

  crash(state: NodeState, appliedIndex: LogIndex): Step | "refused" {
    const key = -1 - actionKeys.size - appliedIndex
    return state.steps.get(key) ?? this.run(state, key, { _tag: "Crash", appliedIndex })
  }

  receive(state: NodeState, { image }: Packet): Step | "refused" {
    return (
      state.steps.get(image) ??
      this.run(state, image, { _tag: "Receive", parcel: this.images.load(image) })
    )
  }

  private run(before: NodeState, key: number, input: NodeInput.NodeInput): Step | "refused" {
    const node = this.images.load<CoreNode>(before.image)
    const parcels = NodeInput.process(node, input)
    let step: Step | "refused" = "refused"
    if (parcels !== undefined) {
      const state = this.stateOf(node)
      const sent = parcels.map((parcel) => this.packetOf(parcel))
      step = { state, sent, witnesses: Witnesses.shownBy({ before, after: state, input }) }
    }
    before.steps.set(key, step)
    return step
  }

  private packetOf(parcel: NodeInput.Parcel): Packet {
    const image = this.images.save(parcel)
    if (!this.packets.has(image)) this.packets.set(image, { image, message: parcel.message })
    return this.packet(image)
  }

  private stateOf(node: CoreNode): NodeState {
    const image = this.images.save(node)
    const known = this.byImage.get(image)
    if (known !== undefined) return known
    const state: NodeState = {
      number: this.all.length,
      id: node.id,
      image,
      view: node.view(),
      machine: node.machine,
      entries: node.log.all().map((entry) => this.images.save(entry)),
      appliedState: this.images.save(Founding.stateOf(node.applier)),
      durableIndex: node.durableState.applied.index,
      steps: new Map()
    }
    this.all.push(state)
    this.byImage.set(image, state)
    return state
  }
}
