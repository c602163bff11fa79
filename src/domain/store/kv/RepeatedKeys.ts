/**
 * Finds the keys that an import's input repeats, so that no value replaces another (SPEC §2).
 *
 * Keys and values are compared by 128 bits of their SHA-256. With a checksum, a collision would silently drop
 * a value. A key takes about 50 bytes outside the JavaScript heap, whatever its size.
 * Proof: `RepeatedKeys.test.ts`.
 */
import { hash } from "node:crypto"
import * as Result from "effect/Result"
import type { ExportedEntry } from "./ExportFormat.ts"

export interface Options {
  /** Names a position in the input. Default: the position is a line. */
  readonly nameOf?: (position: number) => string
  readonly keysMax?: number
}

/** A record holds the key's digest, the value's digest and the position, in words of 32 bits. */
const digestWords = 4
const positionAt = 2 * digestWords
const recordWords = positionAt + 1
const pageBits = 12
const pageRecords = 1 << pageBits

/** A mutable hash table of the keys of one input. */
export class RepeatedKeys {
  private readonly nameOf: (position: number) => string
  private readonly keysMax: number
  private readonly pages: Array<Uint32Array> = []
  /** Each slot holds a record's index plus 1, or 0. At most half of the slots are used. */
  private slots = new Uint32Array(pageRecords)
  private count = 0

  constructor({ keysMax = 50_000_000, nameOf = (line) => `line ${line}` }: Options = {}) {
    this.nameOf = nameOf
    this.keysMax = keysMax
  }

  /** Returns true for a new key, and false for a mere repeat. Otherwise fails with the reason. */
  add({ expiresAt, key, value }: ExportedEntry, position: number): Result.Result<boolean, string> {
    const { count } = this
    if (count === this.pages.length * pageRecords)
      this.pages.push(new Uint32Array(pageRecords * recordWords))
    const valueDigest = digestOf(value)
    this.write(count, 0, digestOf(key))
    this.write(
      count,
      digestWords,
      expiresAt === undefined ? valueDigest : digestOf(`${expiresAt} ${valueDigest}`)
    )
    const slot = this.slotOf(count)
    const earlier = this.slots[slot]! - 1
    if (earlier >= 0) {
      return this.isSame(earlier, count, digestWords)
        ? Result.succeed(false)
        : Result.fail(
            `${this.nameOf(this.word(earlier, positionAt))} has the same key with another value or deadline; give each its own key, in a table perhaps from another column, or remove the one that is outdated`
          )
    }
    if (count === this.keysMax)
      return Result.fail(`one import takes at most ${count} keys; split the input by key`)
    this.pageOf(count)[startOf(count) + positionAt] = position
    this.slots[slot] = ++this.count
    if (2 * this.count > this.slots.length) {
      this.slots = new Uint32Array(2 * this.slots.length)
      for (let index = 0; index < this.count; index++)
        this.slots[this.slotOf(index, { isNew: true })] = index + 1
    }
    return Result.succeed(true)
  }

  /** Returns the slot of the record's key, or the free slot where that key belongs. */
  private slotOf(index: number, { isNew } = { isNew: false }): number {
    const { slots } = this
    const mask = slots.length - 1
    let slot = this.word(index, 0) & mask
    while (slots[slot] !== 0 && (isNew || !this.isSame(slots[slot]! - 1, index, 0)))
      slot = (slot + 1) & mask
    return slot
  }

  private isSame(first: number, second: number, from: number): boolean {
    for (let at = from; at < from + digestWords; at++)
      if (this.word(first, at) !== this.word(second, at)) return false
    return true
  }

  private write(index: number, from: number, digest: string): void {
    const page = this.pageOf(index)
    const start = startOf(index) + from
    for (let at = 0, word = 0; at < 4 * digestWords; at++) {
      word = (word << 8) | digest.charCodeAt(at)
      page[start + (at >> 2)] = word
    }
  }

  private word(index: number, at: number): number {
    return this.pageOf(index)[startOf(index) + at]!
  }

  private pageOf(index: number): Uint32Array {
    return this.pages[index >>> pageBits]!
  }
}

const startOf = (index: number): number => (index & (pageRecords - 1)) * recordWords

/** A string costs less to allocate than a buffer. */
const digestOf = (data: Uint8Array | string): string => hash("sha256", data, "binary")
