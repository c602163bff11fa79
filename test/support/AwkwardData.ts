/**
 * Draws the keys, values, spans and orders that friendly data never has, for every seeded test.
 *
 * A key is a string with one character for each byte, so keys sort and compare as the store's keys do.
 * Proof: `AwkwardData.test.ts`.
 */

import * as Limits from "../../src/domain/Limits.ts"
import type { Span } from "../../src/domain/store/kv/Span.ts"
import type { SeededNumbers } from "./SeededNumbers.ts"

export { keyText as textOf } from "../../src/domain/storage/Changes.ts"

export const bytesOf = (key: string): Buffer => Buffer.from(key, "latin1")

export const pick = <A>({ below }: SeededNumbers, items: ReadonlyArray<A>): A =>
  items[below(items.length)]!

/** The extreme bytes, their neighbours, a letter, a separator, and invalid UTF-8. */
const edges = [..."\0\0\x01a/\x7f\x80\xc3\xfe\xff\xff", "\xed\xa0\x80"]

/**
 * A length no longer fits in a byte at 256, and LMDB's usual key limit is 511. The other sizes are those at
 * which a node of the name tree has room for one name fewer: 4, 3 and 2.
 */
const keySteps = [256, 511, 480, 645, 975]

/** A result's length fits in a byte, a row leaves its page, fills a page, a frame, and a page of a copy. */
const valueSteps = [256, Limits.lmdbPageBytes / 2, Limits.lmdbPageBytes, 2 ** 16, 2 ** 18]

/** The spread covers the prefixes and headers that the store adds. */
const around = ({ below }: SeededNumbers, size: number, spread: number): number =>
  size + 1 - below(below(2) === 0 ? 3 : spread)

function keyLength(numbers: SeededNumbers, bytesMax: number): number {
  const { below } = numbers
  const [short, step] = [1 + below(4), around(numbers, pick(numbers, keySteps) + 8 * below(2), 32)]
  const lengths = [short, short, 1 + below(40), 1 + below(bytesMax), step, bytesMax - below(3)]
  return Math.max(1, Math.min(bytesMax, pick(numbers, [...lengths, bytesMax])))
}

/** Two such keys often share a long prefix or suffix. */
function keyOfLength(numbers: SeededNumbers, length: number): string {
  const end = () => Array.from({ length: numbers.below(3) }, () => pick(numbers, edges)).join("")
  const tail = end()
  const body = end().padEnd(length - tail.length, pick(numbers, ["\0", "x", "\xff"]))
  return (body + tail).slice(0, length)
}

export const key = (numbers: SeededNumbers, bytesMax = Limits.keyBytesMax): string =>
  keyOfLength(numbers, keyLength(numbers, bytesMax))

/** Returns one of the keys, a prefix or an extension of it, or its neighbour. */
export function near(
  numbers: SeededNumbers,
  others: ReadonlyArray<string>,
  bytesMax = Limits.keyBytesMax
): string {
  if (others.length === 0) return key(numbers, bytesMax)
  const [other, edge] = [pick(numbers, others), pick(numbers, edges)]
  const prefix = other.slice(0, 1 + numbers.below(pick(numbers, [2, other.length])))
  const choices = [other, other, prefix, prefix, other + edge, other.slice(0, -1) + edge]
  return pick(numbers, choices).slice(0, bytesMax)
}

/** Returns this many different keys, in ascending order. */
export function keys(
  numbers: SeededNumbers,
  count: number,
  bytesMax = Limits.keyBytesMax
): Array<string> {
  const [list, seen] = [[] as Array<string>, new Set<string>()]
  while (list.length < count) {
    const next = near(numbers, numbers.below(2) === 0 ? list : [], bytesMax)
    if (seen.size < seen.add(next).size) list.push(next)
  }
  return list.sort()
}

/** Returns up to 65,536 ascending keys that differ only in a counter, at their start, middle or end. */
export function series(
  numbers: SeededNumbers,
  count: number,
  length = Math.max(3, keyLength(numbers, Limits.keyBytesMax))
): Array<string> {
  const rest = keyOfLength(numbers, length - 2)
  const place = pick(numbers, [0, 1, numbers.below(rest.length), rest.length])
  const first = pick(numbers, [0, numbers.below(2 ** 16 - count), 2 ** 16 - count])
  return Array.from({ length: count }, (_, at) => {
    const counter = String.fromCharCode((first + at) >>> 8, (first + at) & 0xff)
    return rest.slice(0, place) + counter + rest.slice(place)
  })
}

export const orders = ["ascending", "descending", "alternating", "random"] as const

/** An alternating order takes from both ends in turn. */
export function inOrder<A>(
  numbers: SeededNumbers,
  ascending: ReadonlyArray<A>,
  order: (typeof orders)[number] = pick(numbers, orders)
): Array<A> {
  const rankOf = {
    ascending: (at: number) => at,
    descending: (at: number) => -at,
    alternating: (at: number) => Math.min(at, ascending.length - at - 0.5),
    random: numbers.next
  }[order]
  const ranked = ascending.map((item, at) => ({ item, rank: rankOf(at) }))
  return ranked.sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}

/** Returns neighbours to delete or write together: the lowest, the highest, or some in between. */
export function run<A>(
  numbers: SeededNumbers,
  ascending: ReadonlyArray<A>,
  countMax = ascending.length
): Array<A> {
  const count = 1 + numbers.below(Math.min(countMax, ascending.length))
  const last = ascending.length - count
  const from = pick(numbers, [0, numbers.below(last + 1), last])
  return ascending.slice(from, from + count)
}

/** Most values are small, so that a test can afford many. */
export function value(numbers: SeededNumbers, bytesMax = Limits.valueBytesMax): Buffer {
  const { below } = numbers
  const step = around(numbers, pick(numbers, valueSteps.slice(0, below(20) === 0 ? 5 : 3)), 128)
  const length = below(100) === 0 ? bytesMax : pick(numbers, [0, 1, below(40), below(40), step])
  // The pattern has an odd length, so that a shift by a page shows.
  const pattern = pick(numbers, edges)[0] + String.fromCharCode(below(256), below(256))
  return Buffer.alloc(Math.min(length, bytesMax), pattern, "latin1")
}

export interface DrawnSpan {
  readonly span: Span
  /** Decides without the store's code whether the span holds a key. */
  readonly has: (key: string) => boolean
}

/** Returns a span whose bounds are open or lie near these keys. It can end before it begins. */
export function span(numbers: SeededNumbers, others: ReadonlyArray<string>): DrawnSpan {
  const bound = () => (numbers.below(4) === 0 ? "" : near(numbers, others))
  const [from, until] = [bound(), bound()]
  if (numbers.below(2) === 0)
    return { span: { _tag: "Prefix", prefix: bytesOf(from) }, has: (text) => text.startsWith(from) }
  return {
    span: { _tag: "Between", from: bytesOf(from), until: until ? bytesOf(until) : undefined },
    has: (text) => text >= from && (until === "" || text < until)
  }
}
