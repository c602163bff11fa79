/** SPEC §8: the name tree agrees with a sorted list, and keeps exactly the nodes that it needs. */
import { describe, expect, it } from "vitest"
import * as NameNode from "../../../src/domain/names/NameNode.ts"
import * as NameTree from "../../../src/domain/names/NameTree.ts"
import { keyText } from "../../../src/domain/state/Changes.ts"
import { type SeededNumbers, seededNumbers } from "../../support/SeededNumbers.ts"

const nameBytesMax = 1_101
const bytesOf = (text: string) => Buffer.from(text, "latin1")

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
      if (node.length > this.nodeBytesMax && count > 2) faults.push(`${id} is too large`)
      if (count === 0 && id !== NameTree.rootId) faults.push(`${id} is empty`)
      if (count < 2 && id === NameTree.rootId && level > 0) faults.push("the root has one child")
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

/** Few letters, so that names often share a prefix or are the prefix of another name. */
function drawName({ below }: SeededNumbers, longShare: number): string {
  const letters = (count: number) =>
    Array.from({ length: count }, () => "\x00a\x7f\x80\xff"[below(5)]).join("")
  if (below(100) >= longShare) return letters(1 + below(9))
  const length = below(2) === 0 ? nameBytesMax : 10 + below(nameBytesMax - 10)
  return letters(2) + "x".repeat(length - 6) + letters(4)
}

const dataOf = (number: number) => String(number).padStart(NameNode.leafDataBytes, "0")

function drawBatch(tree: Tree, numbers: SeededNumbers, longShare: number) {
  const { below } = numbers
  const batch = new Map<string, string | undefined>()
  const names = [...tree.model.keys()].sort()
  const kind = below(10)
  if (kind < 2) {
    // Removes a run of neighbours, or all of that run but a few.
    const from = below(2) * below(names.length)
    const run = names.slice(from, below(3) === 0 ? undefined : from + below(names.length))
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
