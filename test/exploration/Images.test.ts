/** A fingerprint must omit nothing that influences a node, because an omission would silently hide states. */
import { assert, describe, it } from "@effect/vitest"
import { Counters } from "../../src/domain/base/telemetry/Counters.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as Callback from "../spec/Callback.ts"
import * as Founding from "../spec/CoreFounding.ts"
import { CoreNode } from "../spec/CoreNode.ts"
import type { Planted } from "../spec/Planted.ts"
import * as Bounds from "./Bounds.ts"
import { Cluster } from "./Cluster.ts"
import { Images } from "./Images.ts"
import * as Moves from "./Moves.ts"
import * as NodeInput from "./NodeInput.ts"
import { type NodeState, NodeStates, type Packet, type Step } from "./NodeStates.ts"
import { plant } from "./PlantedBugs.ts"
import * as Witnesses from "./Witnesses.ts"

class Cell {
  value: unknown

  constructor(value: unknown) {
    this.value = value
  }

  add(left: number, right: number): void {
    this.value = left + right
  }
}

describe("the state-space search's serializer of object graphs", () => {
  const samples = () => {
    const cell = new Cell(1)
    return [
      ...[1, "1", 1n, true, undefined, null, [], [1], [[1]], [1, 2], [2, 1], {}, { a: undefined }],
      ...[{ value: 1 }, { other: 1 }, new Cell(1), new Cell(2), new Set([1]), new Set([2])],
      ...[new Map([[1, 2]]), new Map([[1, 3]]), [[1, 2]], Buffer.from("a"), Buffer.from("b")],
      ...[new Error("a"), new Error("b"), [cell, cell], [cell, new Cell(1)]],
      ...[Callback.to(cell, "add", [1]), Callback.to(cell, "add", [2])]
    ]
  }

  it("gives equal output only for equal graphs, and restores each graph from its output", () => {
    const images = new Images([])
    const save = (value: unknown) => images.save(value)
    const saved = samples().map(save)
    assert.strictEqual(new Set(saved).size, saved.length)
    assert.deepStrictEqual(samples().map(save), saved)
    assert.deepStrictEqual(
      saved.map((image) => save(images.load(image))),
      saved
    )
  })

  it("binds a restored callback to the restored object instead of the original", () => {
    const images = new Images([])
    const cell = new Cell(undefined)
    cell.value = Callback.to(cell, "add", [1])
    const copy = images.load<Cell>(images.save(cell))
    const add = copy.value as (right: number) => void
    add(2)
    assert.strictEqual(copy.value, 3)
    assert.isFunction(cell.value)
  })

  class Private {
    #count = 0

    next(): number {
      return ++this.#count
    }
  }

  it.each([
    ["a closure", () => 1],
    ["a private field", new Private()],
    ["a symbol key", { [Symbol("key")]: 1 }],
    ["a weak map", new WeakMap()]
  ])("throws on a value with hidden state: %s", (_, value) => {
    assert.throws(() => new Images([]).save({ value }), /no closure|hides no state/)
  })
})

/** Gives every input also to a live node that is never restored, and compares the two results. */
class ShadowedStates extends NodeStates {
  /** The number of steps whose result was computed earlier, after another history of the node. */
  reusedCount = 0
  private readonly hooks: Planted
  private readonly live = new Map<number, { readonly node: CoreNode; history: string }>()
  private readonly firstHistories = new Map<Step | "refused", string>()

  constructor(planted: Planted) {
    super(planted)
    this.hooks = planted
  }

  override initial(id: number): NodeState {
    this.live.set(id, { node: new CoreNode(id, this.hooks), history: "" })
    return super.initial(id)
  }

  override act(state: NodeState, action: NodeInput.Action) {
    return this.compare(state, super.act(state, action), { _tag: "Action", action })
  }

  override crash(state: NodeState, appliedIndex: LogIndex) {
    return this.compare(state, super.crash(state, appliedIndex), { _tag: "Crash", appliedIndex })
  }

  override receive(state: NodeState, packet: Packet) {
    const parcel = this.images.load<NodeInput.Parcel>(packet.image)
    return this.compare(state, super.receive(state, packet), { _tag: "Receive", parcel })
  }

  private compare(before: NodeState, step: Step | "refused", input: NodeInput.NodeInput) {
    const live = this.live.get(before.id)!
    const sent = NodeInput.process(live.node, input)?.map((parcel) => this.images.save(parcel))
    const expected =
      step === "refused"
        ? [before.image, undefined]
        : [step.state.image, step.sent.map(({ image }) => image)]
    assert.deepStrictEqual([this.images.save(live.node), sent], expected, "the live node differs")
    if (step === "refused") return step
    live.history += ` ${this.images.save(input)}`
    if (!this.firstHistories.has(step)) this.firstHistories.set(step, live.history)
    if (this.firstHistories.get(step) !== live.history) this.reusedCount += 1
    return step
  }
}

const wide = {
  ...Bounds.least,
  terms: 3,
  cutovers: 2,
  writes: 2,
  rotations: 1,
  compactions: 2,
  delays: 1
}

/** If these moves were as likely as the others, few walks would have any of them left after the marker. */
const rareMoves =
  /crashes|elected|steps down|out the|loses|admits|rotation|compacts|delayed|to node 3/

/** Makes seeded random moves, and returns the names of the witnesses that they show. */
function walk(states: NodeStates, walkCount: number): ReadonlyArray<string> {
  const moves = Moves.within(wide)
  let seed = 1
  const below = (limit: number) => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed % limit
  }
  let witnesses = 0
  for (let count = 0; count < walkCount; count += 1) {
    const cluster = new Cluster(states)
    for (let step = 0; step < 150; step += 1) {
      const enabled = moves.filter((move) => move.isEnabled(cluster))
      if (enabled.length === 0) break
      const move = enabled[below(enabled.length)]!
      if (rareMoves.test(move.text) && below(10) > 0) continue
      move.make(cluster)
      cluster.settle()
    }
    witnesses |= cluster.witnesses
  }
  return Witnesses.all.filter((_, at) => witnesses & (1 << at)).map(({ name }) => name)
}

const constantsText = () =>
  JSON.stringify(Founding.constants, (_, value) => {
    if (value instanceof Counters) return undefined
    if (value instanceof Map || value instanceof Set) return [...value]
    return typeof value === "bigint" ? String(value) : value
  })

describe("a node that the state-space search restores from its serialized state", () => {
  it("handles every input like a node that was never serialized, and modifies no shared constant", () => {
    const constantsBefore = constantsText()
    const states = new ShadowedStates(plant(wide))
    // The rarest of these shows in 3 % of the walks, so no seed is likely to miss it.
    assert.includeMembers(
      [...walk(states, 500)],
      ["cut over by a snapshot", "marker stale", "marker truncated", "sealed entry applied"]
    )
    assert.isAbove(states.reusedCount, 1_000)
    assert.strictEqual(constantsText(), constantsBefore)
  })

  it("is reported as different from a node that was never serialized if it depends on state that serialization omits", () => {
    const seen = new WeakSet<object>()
    const setsFlag = (node: object) => {
      const wasSeen = seen.has(node)
      seen.add(node)
      return wasSeen
    }
    const states = new ShadowedStates(plant(wide, { setsFlag }))
    assert.throws(() => walk(states, 100), /the live node differs/)
  })
})
