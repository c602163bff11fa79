/** SPEC §8: the name tree agrees with a sorted list, and keeps exactly the nodes that it needs. */

import { describe, expect, it } from "vitest"
import * as NameNode from "../../../../src/domain/encryption/names/NameNode.ts"
import * as NameTree from "../../../../src/domain/encryption/names/NameTree.ts"
import { keyText } from "../../../../src/domain/storage/Changes.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { type SeededNumbers, seededNumbers } from "../../../support/SeededNumbers.ts"

const nameBytesMax = 1_101
const { bytesOf } = Awkward

/** A tree beside the map that it must agree with. Names and data are Latin-1 texts. */
class Tree implements NameTree.WritableNodes {
  readonly byId = new Map([[NameTree.rootId, NameTree.emptyRoot]])
  readonly model = new Map<string, string>()
  readonly nodeBytesMax: number
  writeCount = 0
  private lastId = 0

  constructor(nodeBytesMax: number) {
    this.nodeBytesMax = nodeBytesMax
  }

  readonly get = (id: number): Buffer => {
    const node = this.byId.get(id)
    if (node === undefined) throw new Error(`node ${id} is missing`)
    return node
  }

  readonly put = (id: number, node: Buffer): void => {
    this.get(id)
    this.byId.set(id, node)
    this.writeCount += 1
  }

  readonly remove = (id: number): void => {
    this.get(id)
    this.byId.delete(id)
  }

  readonly add = (node: Buffer): number => {
    this.byId.set(++this.lastId, node)
    this.writeCount += 1
    return this.lastId
  }

  change(batch: ReadonlyMap<string, string | undefined>): void {
    const changes = [...batch.keys()].sort().map((name) => {
      const data = batch.get(name)
      if (data === undefined) this.model.delete(name)
      else this.model.set(name, data)
      return { name: bytesOf(name), data: data === undefined ? undefined : bytesOf(data) }
    })
    NameTree.change(this, changes)
  }

  scan(from: string, limit = Number.POSITIVE_INFINITY): Array<string> {
    const rows: Array<string> = []
    NameTree.scan(this, bytesOf(from), (name, data) => {
      return rows.push(keyText(name) + keyText(data)) < limit
    })
    return rows
  }

  /** Returns what is wrong with the shape of the tree. */
  faults(): Array<string> {
    const faults: Array<string> = []
    const reached = new Set<number>()
    const visit = (id: number, level: number) => {
      const node = this.get(id)
      const count = NameNode.countOf(node)
      if (reached.has(id)) faults.push(`${id} has two parents`)
      reached.add(id)
      if (NameNode.levelOf(node) !== level) faults.push(`${id} is on the wrong level`)
      // A last entry stays in a full node rather than alone.
      if (count > 3 && NameNode.bytesOf([{ node, from: 0, until: count - 1 }]) > this.nodeBytesMax)
        faults.push(`${id} is too large`)
      if (count === 0 && id !== NameTree.rootId) faults.push(`${id} is empty`)
      if (count < 2 && level > 0) faults.push(`${id} has one child`)
      for (let at = 0; level > 0 && at < count; at++) visit(NameNode.childAt(node, at), level - 1)
    }
    visit(NameTree.rootId, this.height - 1)
    if (reached.size !== this.byId.size) faults.push("a node is leaked")
    return faults
  }

  get height(): number {
    return NameNode.levelOf(this.get(NameTree.rootId)) + 1
  }
}

const drawName = (numbers: SeededNumbers, longShare: number): string =>
  Awkward.key(numbers, numbers.below(100) < longShare ? nameBytesMax : 9)

const dataOf = (number: number) => String(number).padStart(NameNode.leafDataBytes, "0")

function drawBatch(tree: Tree, numbers: SeededNumbers, longShare: number) {
  const { below } = numbers
  const batch = new Map<string, string | undefined>()
  const names = [...tree.model.keys()].sort()
  const kind = below(10)
  if (kind < 2) {
    // Removes a run of neighbours, or all of that run but a few.
    const run = Awkward.run(numbers, names)
    for (const name of run) if (kind === 0 || below(40) > 0) batch.set(name, undefined)
    return batch
  }
  for (let left = [1, 1, 3, 20, 200, 2_000][below(6)]!; left > 0; left--) {
    const old = below(3) === 0 ? names[below(names.length)] : undefined
    const isRemoval = old !== undefined && below(2) === 0
    batch.set(old ?? drawName(numbers, longShare), isRemoval ? undefined : dataOf(below(1e9)))
  }
  return batch
}

function expectAgreement(tree: Tree, probes: ReadonlyArray<string>): void {
  const names = [...tree.model.keys()].sort()
  const rowOf = (name: string) => name + tree.model.get(name)
  expect(tree.faults()).toEqual([])
  expect(tree.scan("").join() === names.map(rowOf).join(), "a scan returns the list").toBe(true)
  const find = (name: string) => NameTree.find(tree, bytesOf(name))?.toString("latin1")
  expect([...names, ...probes].filter((name) => find(name) !== tree.model.get(name))).toEqual([])
  for (const from of probes.slice(0, 4)) {
    const next = names.filter((name) => name >= from).slice(0, 7)
    expect(tree.scan(from, 7)).toEqual(next.map(rowOf))
  }
}

const numbered = (count: number, data: string | undefined, step = 1) =>
  new Map(
    Array.from({ length: count }, (_, at) => [`name/${String(at * step).padStart(20, "0")}`, data])
  )

/** The shape that 1.11.0 gave descending long names: each name adds a level, and hangs from a chain. */
function tallTree(names: ReadonlyArray<string>): Tree {
  const tree = new Tree(1_980)
  const entryOf = (node: Buffer) => ({
    name: NameNode.nameAt(node, 0),
    data: NameNode.encodeId(tree.add(node))
  })
  for (const [level, name] of names.entries()) {
    tree.model.set(name, dataOf(1))
    let chain = NameNode.encode(0, [{ name: bytesOf(name), data: bytesOf(dataOf(1)) }])
    for (let at = 1; at < level; at++) chain = NameNode.encode(at, [entryOf(chain)])
    const children = [tree.get(NameTree.rootId), chain]
    tree.put(NameTree.rootId, level === 0 ? chain : NameNode.encode(level, children.map(entryOf)))
  }
  return tree
}

describe("NameTree", () => {
  it.each([
    { nodeBytesMax: 40, longShare: 0, height: 8 },
    { nodeBytesMax: 128, longShare: 0, height: 4 },
    { nodeBytesMax: 300, longShare: 5, height: 4 },
    { nodeBytesMax: 4_000, longShare: 0, height: 2 },
    { nodeBytesMax: 4_000, longShare: 40, height: 4 }
  ])(
    "matches a sorted list through random changes, with tree nodes of $nodeBytesMax bytes and $longShare% long names",
    (shape) => {
      let height = 0
      for (let seed = 1; seed <= 2; seed++) {
        const numbers = seededNumbers(seed * shape.nodeBytesMax + shape.longShare)
        const tree = new Tree(shape.nodeBytesMax)
        for (let step = 0; step < 30; step++) {
          const batch = drawBatch(tree, numbers, shape.longShare)
          tree.change(batch)
          const probes = [1, 2, 3].map(() => drawName(numbers, shape.longShare))
          expectAgreement(tree, [...probes, ...batch.keys()])
          height = Math.max(height, tree.height)
        }
        tree.change(new Map([...tree.model.keys()].map((name) => [name, undefined])))
        expect([...tree.byId]).toEqual([[NameTree.rootId, NameTree.emptyRoot]])
      }
      expect(height).toBeGreaterThanOrEqual(shape.height)
    }
  )

  it.each(["ascending", "descending"])(
    "matches a sorted list while names are added and then removed one at a time, in %s order",
    (order) => {
      const tree = new Tree(160)
      const names = [...numbered(150, undefined).keys()]
      if (order === "descending") names.reverse()
      for (const data of [dataOf(1), undefined]) {
        for (const name of names) {
          tree.change(new Map([[name, data]]))
          expectAgreement(tree, [name])
        }
      }
      expect(tree.byId.size).toBe(1)
    }
  )

  it.each(Awkward.orders)(
    "stays low while names of any length are added in %s order, and then removed",
    (order) => {
      const numbers = seededNumbers(Awkward.orders.indexOf(order))
      for (const length of [3, 480, 660, 1_000, nameBytesMax, "mixed"] as const) {
        const names =
          length === "mixed"
            ? Awkward.keys(numbers, 300, nameBytesMax)
            : Awkward.series(numbers, 300, length)
        const tree = new Tree(1_980)
        for (const data of [dataOf(1), undefined]) {
          for (const name of Awkward.inOrder(numbers, names, data && order)) {
            tree.change(new Map([[name, data]]))
            expect(tree.height).toBeLessThanOrEqual(1 + Math.log2(tree.model.size || 1))
          }
          expectAgreement(tree, [])
          expect([...tree.byId.values()].filter((node) => node.length > 4_000)).toEqual([])
        }
      }
    }
  )

  it("becomes low when one batch removes all but a few of its long names", () => {
    for (let seed = 1; seed <= 40; seed++) {
      const numbers = seededNumbers(seed)
      const names = Awkward.series(numbers, 300, 1_000)
      const tree = new Tree(1_980)
      tree.change(new Map(names.map((name) => [name, dataOf(1)])))
      const runs = Array.from({ length: 1 + (seed % 6) }, () => Awkward.run(numbers, names, 4))
      const removed = new Set(names).difference(new Set(runs.flat()))
      tree.change(new Map([...removed].map((name) => [name, undefined])))
      expectAgreement(tree, [])
    }
  })

  it.each(Awkward.orders)(
    "takes and removes names in %s order after 1.11.0 has grown it to the highest level",
    (order) => {
      const numbers = seededNumbers(Awkward.orders.indexOf(order))
      const names = Awkward.series(numbers, 320, 1_000)
      const tree = tallTree(names.slice(-256))
      expect(tree.height).toBe(256)
      for (const name of Awkward.inOrder(numbers, names.slice(0, -256), order))
        tree.change(new Map([[name, dataOf(1)]]))
      expect(tree.scan("")).toEqual(names.map((name) => name + dataOf(1)))
      const removed = Awkward.inOrder(numbers, names, order)
      for (const batch of [removed.slice(0, 1), removed.slice(1, 200), removed.slice(200)]) {
        tree.change(new Map(batch.map((name) => [name, undefined])))
        expect(tree.scan("")).toEqual([...tree.model.keys()].sort().map((name) => name + dataOf(1)))
      }
      expect(tree.byId.size).toBe(1)
    }
  )

  it("fills its nodes to over four fifths after a bulk insert, and to over one fifth after most names are removed", () => {
    const tree = new Tree(4_000)
    const fill = () =>
      [...tree.byId.values()].reduce((sum, node) => sum + node.length, 0) / 4_000 / tree.byId.size
    tree.change(numbered(20_000, dataOf(1)))
    expect([tree.height, fill() > 0.8]).toEqual([3, true])
    const kept = numbered(400, undefined, 50)
    tree.change(new Map([...numbered(20_000, undefined)].filter(([name]) => !kept.has(name))))
    expectAgreement(tree, [])
    expect([tree.height, fill() > 0.2]).toEqual([2, true])
  })

  it("writes only one leaf when the data of names in that leaf changes, and writes nothing for an empty batch", () => {
    const tree = new Tree(300)
    tree.change(numbered(1_000, dataOf(1)))
    tree.writeCount = 0
    tree.change(new Map())
    tree.change(numbered(3, dataOf(2)))
    expect(tree.writeCount).toBe(1)
  })

  it("refuses to remove a name that it does not have", () => {
    expect(() => new Tree(300).change(numbered(1, undefined))).toThrow("only an existing name")
  })
})

describe("NameNode", () => {
  it("encodes a leaf and a branch of the name tree to the expected fixed bytes", () => {
    const leaf = NameNode.encode(0, [
      { name: Buffer.from("a"), data: Buffer.alloc(13, 0x11) },
      { name: Buffer.from("bc"), data: Buffer.alloc(13, 0x22) }
    ])
    expect(leaf.toString("hex")).toBe(`00000200010003${"11".repeat(13)}${"22".repeat(13)}616263`)
    const branch = NameNode.encode(1, [{ name: Buffer.from("a"), data: NameNode.encodeId(258) }])
    expect(branch.toString("hex")).toBe("010001000100000000010261")
  })
})
