/**
 * A tree of key intervals, ordered by their start. It finds the intervals that contain a key without visiting
 * the others.
 *
 * The tree is an AVL tree, so it stays balanced for any keys. Each tree node also stores the largest `until`
 * in its subtree. Trees are immutable, so a caller can add and remove intervals during a search.
 * Proof: `IntervalTree.test.ts` compares the results with those of a linear search.
 */

/** A half-open interval, unbounded if `until` is `undefined`. It is empty if `until` is not above `from`. */
export interface Interval {
  readonly from: string
  readonly until: string | undefined
}

export type IntervalTree<A extends Interval> = Node<A> | undefined

interface Node<A extends Interval> {
  readonly left: IntervalTree<A>
  readonly interval: A
  readonly right: IntervalTree<A>
  readonly height: number
  /** The largest `until` in this subtree. */
  readonly untilMax: string | undefined
}

/** Returns the interval with exactly these bounds. */
export function find<A extends Interval>(tree: IntervalTree<A>, bounds: Interval): A | undefined {
  let node = tree
  while (node !== undefined) {
    const order = compare(bounds, node.interval)
    if (order === 0) return node.interval
    node = order < 0 ? node.left : node.right
  }
  return undefined
}

/** Adds the interval, replacing any interval with the same bounds. */
export function add<A extends Interval>(tree: IntervalTree<A>, interval: A): IntervalTree<A> {
  if (tree === undefined) return nodeOf<A>(undefined, interval, undefined)
  const { left, right } = tree
  const order = compare(interval, tree.interval)
  if (order === 0) return nodeOf(left, interval, right)
  return order < 0
    ? rebalance(add(left, interval), tree.interval, right)
    : rebalance(left, tree.interval, add(right, interval))
}

export function remove<A extends Interval>(
  tree: IntervalTree<A>,
  bounds: Interval
): IntervalTree<A> {
  if (tree === undefined) return undefined
  const { interval, left, right } = tree
  const order = compare(bounds, interval)
  if (order < 0) return rebalance(remove(left, bounds), interval, right)
  if (order > 0) return rebalance(left, interval, remove(right, bounds))
  if (left === undefined || right === undefined) return left ?? right
  const next = first(right)
  return rebalance(left, next, remove(right, next))
}

/** Returns the intervals that contain the key, in order. Visits O(log n) nodes, plus O(log n) per match. */
export function containing<A extends Interval>(tree: IntervalTree<A>, key: string): Array<A> {
  const matches: Array<A> = []
  collect(tree, key, matches)
  return matches
}

function collect<A extends Interval>(tree: IntervalTree<A>, key: string, matches: Array<A>): void {
  if (tree === undefined || !isBelow(key, tree.untilMax)) return
  collect(tree.left, key, matches)
  if (key < tree.interval.from) return
  if (isBelow(key, tree.interval.until)) matches.push(tree.interval)
  collect(tree.right, key, matches)
}

export function* all<A extends Interval>(tree: IntervalTree<A>): Generator<A> {
  if (tree === undefined) return
  yield* all(tree.left)
  yield tree.interval
  yield* all(tree.right)
}

const isBelow = (key: string, until: string | undefined): boolean =>
  until === undefined || key < until

/** Orders by `from`, then by `until`. An unbounded interval sorts last. */
function compare(one: Interval, other: Interval): number {
  if (one.from !== other.from) return one.from < other.from ? -1 : 1
  if (one.until === other.until) return 0
  return one.until !== undefined && isBelow(one.until, other.until) ? -1 : 1
}

const heightOf = (tree: IntervalTree<Interval>): number => tree?.height ?? 0

function nodeOf<A extends Interval>(
  left: IntervalTree<A>,
  interval: A,
  right: IntervalTree<A>
): Node<A> {
  let untilMax = interval.until
  for (const child of [left, right]) {
    if (child !== undefined && untilMax !== undefined && isBelow(untilMax, child.untilMax)) {
      untilMax = child.untilMax
    }
  }
  const height = 1 + Math.max(heightOf(left), heightOf(right))
  return { left, interval, right, height, untilMax }
}

/** Builds a balanced node. The heights of `left` and `right` must differ by at most 2. */
function rebalance<A extends Interval>(
  left: IntervalTree<A>,
  interval: A,
  right: IntervalTree<A>
): Node<A> {
  if (left !== undefined && left.height > heightOf(right) + 1) {
    const { left: outer, right: inner } = left
    if (inner === undefined || heightOf(outer) >= inner.height) {
      return nodeOf(outer, left.interval, nodeOf(inner, interval, right))
    }
    const lower = nodeOf(outer, left.interval, inner.left)
    return nodeOf(lower, inner.interval, nodeOf(inner.right, interval, right))
  }
  if (right !== undefined && right.height > heightOf(left) + 1) {
    const { left: inner, right: outer } = right
    if (inner === undefined || heightOf(outer) >= inner.height) {
      return nodeOf(nodeOf(left, interval, inner), right.interval, outer)
    }
    const higher = nodeOf(inner.right, right.interval, outer)
    return nodeOf(nodeOf(left, interval, inner.left), inner.interval, higher)
  }
  return nodeOf(left, interval, right)
}

function first<A extends Interval>(tree: Node<A>): A {
  return tree.left === undefined ? tree.interval : first(tree.left)
}
