/**
 * The name tree: a B+tree of names, whose nodes are small enough to be sealed one by one (SPEC §8).
 *
 * All changes of a commit are made in one call, so each node is encoded only once per commit. The tree knows
 * nothing about encryption or LMDB.
 *
 * Every branch has at least two children, so the height follows the logarithm of the number of names. A tree
 * that 1.11.0 or an earlier release has written can break this rule, and can still be read and changed.
 * Proof: `NameTree.test.ts`, which compares the tree with a sorted list.
 */
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import { invariant } from "../../Invariant.ts"
import * as NameNode from "./NameNode.ts"

type Content = NameNode.Content

/** The id of the root, which never changes. */
export const rootId = 0

/** The root of a tree without names. */
export const emptyRoot: Buffer = NameNode.encode(0, [])

export interface Nodes {
  readonly get: (id: number) => Buffer
}

export interface WritableNodes extends Nodes {
  /**
   * The soft size limit of a node. A node exceeds this limit only if its names are so long that a split
   * would leave an entry alone.
   */
  readonly nodeBytesMax: number
  readonly put: (id: number, node: Buffer) => void
  readonly remove: (id: number) => void
  /** Stores a node under an unused id, and returns the id. */
  readonly add: (node: Buffer) => number
}

/** Sets the data of a name. If `data` is `undefined`, removes the name, which must exist. */
export interface NameChange {
  readonly name: Buffer
  readonly data: Buffer | undefined
}

/** Looks up a name and returns its data. The result shares memory with the leaf node. */
export function find(nodes: Nodes, name: Uint8Array): Buffer | undefined {
  let node = nodes.get(rootId)
  while (NameNode.levelOf(node) > 0) {
    node = nodes.get(NameNode.childAt(node, NameNode.childFor(node, name)))
  }
  const at = NameNode.search(node, name)
  return at < 0 ? undefined : NameNode.dataAt(node, at)
}

/** The names that a subtree can hold: `[from, until)`. The last subtree has no upper bound. */
export interface Bounds {
  readonly from: Buffer
  readonly until: Buffer | undefined
}

/**
 * Visits the names from `first` on, in ascending order, until `visit` returns false. With `visitLost`, a
 * damaged node is visited as a whole instead of throwing `RecordCorrupted`.
 */
export function scan(
  nodes: Nodes,
  first: Uint8Array,
  visit: (name: Buffer, data: Buffer) => boolean,
  visitLost?: (bounds: Bounds, error: RecordCorrupted) => boolean
): void {
  const scanId = (id: number, from: Uint8Array, bounds: Bounds): boolean => {
    let node: Buffer
    try {
      node = nodes.get(id)
    } catch (error) {
      if (visitLost === undefined || !(error instanceof RecordCorrupted)) throw error
      return visitLost(bounds, error)
    }
    return NameNode.levelOf(node) === 0 ? scanLeaf(node, from) : scanBranch(node, from, bounds)
  }
  const scanLeaf = (node: Buffer, from: Uint8Array): boolean => {
    const count = NameNode.countOf(node)
    const position = NameNode.search(node, from)
    for (let at = position < 0 ? ~position : position; at < count; at++) {
      if (!visit(NameNode.nameAt(node, at), NameNode.dataAt(node, at))) return false
    }
    return true
  }
  const scanBranch = (node: Buffer, from: Uint8Array, bounds: Bounds): boolean => {
    const start = NameNode.childFor(node, from)
    for (let at = start; at < NameNode.countOf(node); at++) {
      const id = NameNode.childAt(node, at)
      if (!scanId(id, at === start ? from : lowestName, boundsAt(node, at, bounds))) return false
    }
    return true
  }
  scanId(rootId, first, { from: lowestName, until: undefined })
}

/** Visits the names in `[from, until)` in descending order. Returns false as soon as `visit` does. */
export function scanDown(
  nodes: Nodes,
  span: { readonly from: Buffer; readonly until: Buffer },
  visit: (name: Buffer, data: Buffer) => boolean,
  id = rootId
): boolean {
  const node = nodes.get(id)
  const isLeaf = NameNode.levelOf(node) === 0
  const end = NameNode.search(node, span.until, isLeaf ? 0 : 1)
  const first = isLeaf ? NameNode.search(node, span.from) : NameNode.childFor(node, span.from)
  for (let at = (end < 0 ? ~end : end) - 1; at >= (first < 0 ? ~first : first); at--) {
    const goesOn = isLeaf
      ? visit(NameNode.nameAt(node, at), NameNode.dataAt(node, at))
      : scanDown(nodes, span, visit, NameNode.childAt(node, at))
    if (!goesOn) return false
  }
  return true
}

const boundsAt = (branch: Buffer, at: number, { from, until }: Bounds): Bounds => ({
  from: at === 0 ? from : NameNode.nameAt(branch, at),
  until: at + 1 === NameNode.countOf(branch) ? until : NameNode.nameAt(branch, at + 1)
})

const lowestName = Buffer.alloc(0)

/** Applies the changes, whose names must be ascending and distinct. */
export function change(nodes: WritableNodes, changes: ReadonlyArray<NameChange>): void {
  if (changes.length === 0) return
  const root = nodes.get(rootId)
  let content = contentAfter(nodes, root, changes)
  if (content === undefined) return
  let level = content.length === 0 ? 0 : NameNode.levelOf(root)
  // The root keeps its id, so the tree grows by moving the root's content into new children.
  for (let pieces = split(nodes, content); pieces.length > 1; pieces = split(nodes, content)) {
    content = pieces.map((piece) => addChild(nodes, level, piece))
    level += 1
  }
  let next = NameNode.encode(level, content)
  while (NameNode.levelOf(next) > 0 && NameNode.countOf(next) === 1) {
    const id = NameNode.childAt(next, 0)
    next = nodes.get(id)
    nodes.remove(id)
  }
  nodes.put(rootId, next)
}

/** Returns the content of a node after the changes, or `undefined` if only its descendants changed. */
const contentAfter = (
  nodes: WritableNodes,
  node: Buffer,
  changes: ReadonlyArray<NameChange>
): Content | undefined =>
  NameNode.levelOf(node) === 0
    ? leafAfter(node, changes)
    : branchAfter(nodes, node, changedChildren(nodes, node, changes))

function leafAfter(leaf: Buffer, changes: ReadonlyArray<NameChange>): Content {
  const content: Content = []
  let next = 0
  for (const { data, name } of changes) {
    const at = NameNode.search(leaf, name, next)
    invariant(at >= 0 || data !== undefined, "only an existing name is removed")
    NameNode.addSlice(content, leaf, next, at < 0 ? ~at : at)
    next = at < 0 ? ~at : at + 1
    if (data !== undefined) content.push({ name, data })
  }
  NameNode.addSlice(content, leaf, next, NameNode.countOf(leaf))
  return content
}

/** Returns the new content of each child that changes, by position, in ascending order. */
function changedChildren(
  nodes: WritableNodes,
  branch: Buffer,
  changes: ReadonlyArray<NameChange>
): Map<number, Content> {
  const contents = new Map<number, Content>()
  let from = 0
  let at = NameNode.childFor(branch, changes[0]!.name)
  for (let until = 1; until <= changes.length; until++) {
    const nextAt = until === changes.length ? -1 : NameNode.childFor(branch, changes[until]!.name)
    if (nextAt === at) continue
    const child = nodes.get(NameNode.childAt(branch, at))
    const content = contentAfter(nodes, child, changes.slice(from, until))
    if (content !== undefined) contents.set(at, content)
    from = until
    at = nextAt
  }
  return contents
}

/**
 * Stores the changed children. A child that is too small is merged with its neighbours, and a child that is
 * too large is split. Returns the branch's new content, or `undefined` if its list of children is unchanged.
 */
function branchAfter(
  nodes: WritableNodes,
  branch: Buffer,
  children: ReadonlyMap<number, Content>
): Content | undefined {
  const level = NameNode.levelOf(branch) - 1
  const count = NameNode.countOf(branch)
  const result: Content = []
  /** The position of the first child that has not been added to `result` yet. */
  let next = 0
  let isLastThin = false
  for (const [at, ownContent] of children) {
    if (at < next) continue
    let content = ownContent
    let until = at + 1
    for (; until < count && isSmall(nodes, level, content); until++) {
      const neighbourId = NameNode.childAt(branch, until)
      const neighbour = children.get(until) ?? NameNode.contentOf(nodes.get(neighbourId))
      const separator = NameNode.nameAt(branch, until)
      content = join(nodes, level, { left: content, separator, right: neighbour })
      nodes.remove(neighbourId)
    }
    isLastThin = isThin(level, content)
    const id = NameNode.childAt(branch, at)
    const [first, ...others] = split(nodes, content)
    if (first === undefined) nodes.remove(id)
    else nodes.put(id, NameNode.encode(level, first))
    if (first !== undefined && others.length === 0 && until === at + 1) continue
    NameNode.addSlice(result, branch, next, first === undefined ? at : at + 1)
    for (const piece of others) result.push(addChild(nodes, level, piece))
    next = until
  }
  if (next === 0 && !isLastThin) return undefined
  NameNode.addSlice(result, branch, next, count)
  return isLastThin ? mergeAt(nodes, level, result, NameNode.entryCountOf(result) - 1) : result
}

/** A thin branch has only one child. That child has had no neighbour to merge with, so it can be thin too. */
const isThin = (level: number, content: Content): boolean =>
  level > 0 && NameNode.entryCountOf(content) === 1

const isSmall = ({ nodeBytesMax }: WritableNodes, level: number, content: Content): boolean =>
  NameNode.bytesOf(content) < nodeBytesMax / 4 || isThin(level, content)

/** The contents of two neighbours, and the name at which their parent separates them. */
interface Neighbours {
  readonly left: Content
  readonly separator: Buffer
  readonly right: Content
}

/** Joins two neighbours of this level. The only child of a thin neighbour is merged too. */
function join(nodes: WritableNodes, level: number, neighbours: Neighbours): Content {
  const { left, right, separator } = neighbours
  if (level === 0 || right.length === 0) return left.concat(right)
  // Searches ignore the name of a first entry, so that name may be out of date.
  const [first, ...others] = NameNode.entriesOf(right)
  const content = left.concat({ name: separator, data: first!.data }, others)
  return level > 1 && (isThin(level, left) || isThin(level, right))
    ? mergeAt(nodes, level - 1, content, NameNode.entryCountOf(left))
    : content
}

/** Merges the stored child `at`, which has this level, into its left neighbour. Returns the new parent. */
function mergeAt(nodes: WritableNodes, level: number, parent: Content, at: number): Content {
  if (at === 0) return parent
  const entries = NameNode.entriesOf(parent)
  const leftId = NameNode.decodeId(entries[at - 1]!.data)
  const rightId = NameNode.decodeId(entries[at]!.data)
  const content = join(nodes, level, {
    left: NameNode.contentOf(nodes.get(leftId)),
    separator: entries[at]!.name,
    right: NameNode.contentOf(nodes.get(rightId))
  })
  const [first, ...others] = split(nodes, content)
  nodes.put(leftId, NameNode.encode(level, first!))
  nodes.remove(rightId)
  return entries.toSpliced(at, 1, ...others.map((piece) => addChild(nodes, level, piece)))
}

/** Stores a piece from {@link split} as a new node, and returns its entry for the parent. */
function addChild(nodes: WritableNodes, level: number, piece: Content): NameNode.Entry {
  const node = NameNode.encode(level, piece)
  return { name: NameNode.nameAt(node, 0), data: NameNode.encodeId(nodes.add(node)) }
}

/** Divides the content into nodes of about equal size, with at least two entries and some room in each. */
function split({ nodeBytesMax }: WritableNodes, content: Content): Array<Content> {
  const totalBytes = NameNode.bytesOf(content)
  if (totalBytes <= nodeBytesMax) return content.length === 0 ? [] : [content]
  const targetBytes = totalBytes / Math.ceil(totalBytes / (0.875 * nodeBytesMax))
  const pieces: Array<Content> = [[]]
  let bytes = emptyRoot.length
  for (const entry of NameNode.entriesOf(content)) {
    const entryBytes = NameNode.partBytesOf(entry)
    const isFull = bytes >= targetBytes || bytes + entryBytes > nodeBytesMax
    if (isFull && pieces.at(-1)!.length >= 2) {
      pieces.push([])
      bytes = emptyRoot.length
    }
    pieces.at(-1)!.push(entry)
    bytes += entryBytes
  }
  // A lone last entry would leave the node as full as before, so that every write would split it again.
  if (pieces.length > 1 && pieces.at(-1)!.length === 1) pieces.at(-2)!.push(...pieces.pop()!)
  return pieces
}
