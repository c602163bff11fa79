/**
 * A map that is sorted by its string keys, and stored in blocks of bounded size. An insertion moves only a
 * few entries, even in a large map. A copy shares its blocks with the original until either map changes them.
 *
 * Proof: `SortedMap.test.ts`, against a sorted list.
 */

/** A block that grows beyond this size is split in two. */
const blockEntriesMax = 128

/** The texts in `[from, until)`. */
export interface TextSpan {
  readonly from: string
  /** `undefined` means that the span has no upper bound. */
  readonly until: string | undefined
}

export const isBelow = (text: string, until: TextSpan["until"]): boolean =>
  until === undefined || text < until

/** Consecutive entries. Only the map with the same `owner` may change them. */
interface Block<Value> {
  readonly owner: object
  readonly texts: Array<string>
  readonly values: Array<Value>
}

/** The position of a text: its block and its offset. For an absent text, this is where to insert it. */
interface Place {
  readonly block: number
  readonly at: number
}

export class SortedMap<Value> {
  /** Every block holds at least one entry. All texts of a block sort before those of the next block. */
  private blocks: Array<Block<Value>> = []
  /** `undefined` while another map may share the list of blocks. */
  private owner: object | undefined = undefined

  get(text: string): Value | undefined {
    const { at, block } = this.placeOf(text)
    const entries = this.blocks[block]
    return entries?.texts[at] === text ? entries.values[at] : undefined
  }

  /** Returns the value that it replaces. */
  set(text: string, value: Value): Value | undefined {
    const { at, block } = this.placeOf(text)
    const { owner, texts, values } = this.own(block)
    if (texts[at] === text) {
      const previous = values[at]
      values[at] = value
      return previous
    }
    texts.splice(at, 0, text)
    values.splice(at, 0, value)
    if (texts.length > blockEntriesMax) {
      const half = texts.length >>> 1
      const upper = { owner, texts: texts.splice(half), values: values.splice(half) }
      this.blocks.splice(block + 1, 0, upper)
    }
    return undefined
  }

  /** Returns the value that it removes. */
  delete(text: string): Value | undefined {
    const { at, block } = this.placeOf(text)
    if (this.blocks[block]?.texts[at] !== text) return undefined
    const { texts, values } = this.own(block)
    texts.splice(at, 1)
    if (texts.length === 0) this.blocks.splice(block, 1)
    return values.splice(at, 1)[0]
  }

  /** Yields the entries of the span, upwards or downwards. Do not modify the map while iterating. */
  *within({ from, until }: TextSpan, reverse = false): Generator<readonly [string, Value]> {
    const step = reverse ? -1 : 1
    const start = this.placeOf(reverse ? until : from)
    for (let { block } = start; block >= 0 && block < this.blocks.length; block += step) {
      const { texts, values } = this.blocks[block]!
      const edge = block === start.block ? start.at : reverse ? texts.length : 0
      for (let at = reverse ? edge - 1 : edge; at >= 0 && at < texts.length; at += step) {
        const text = texts[at]!
        if (reverse ? text < from : !isBelow(text, until)) return
        yield [text, values[at]!]
      }
    }
  }

  /** Takes constant time. The next change of either map copies the list of blocks, and one block. */
  copy(): SortedMap<Value> {
    const copy = new SortedMap<Value>()
    copy.blocks = this.blocks
    this.owner = undefined
    return copy
  }

  /** Returns the block at this position in a form that only this map uses. An empty map gains a block. */
  private own(block: number): Block<Value> {
    if (this.owner === undefined) {
      this.owner = {}
      this.blocks = this.blocks.slice()
    }
    const { blocks, owner } = this
    const shared = blocks[block]
    if (shared?.owner === owner) return shared
    const own = { owner, texts: shared?.texts.slice() ?? [], values: shared?.values.slice() ?? [] }
    blocks[block] = own
    return own
  }

  /** Uses the last block that starts at or before `text`, or else the first block. */
  private placeOf(text: TextSpan["until"]): Place {
    const { blocks } = this
    if (text === undefined)
      return { block: blocks.length - 1, at: blocks.at(-1)?.texts.length ?? 0 }
    const block = Math.max(0, countOf(blocks.length, (at) => blocks[at]!.texts[0]! <= text) - 1)
    const texts = blocks[block]?.texts ?? []
    return { block, at: countOf(texts.length, (at) => texts[at]! < text) }
  }
}

/** Binary search: returns the first position at which `holds` is false, or `length` if there is none. */
export function countOf(length: number, holds: (at: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}
