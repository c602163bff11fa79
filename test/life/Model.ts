/** What a store must hold: a map, sorted on demand, and the changes that led to it. */
import { crc32 } from "node:zlib"
import type { LeaseId } from "../../src/domain/Ids.ts"

export interface Content {
  readonly value: Uint8Array
  readonly expiresAt?: number | undefined
  readonly lease?: LeaseId | null | undefined
}

/** A write without content deletes its key. */
export type Write = readonly [key: string, content: Content | undefined]

/** Names a key or a value briefly, so that a failure stays readable. */
export const labelOf = (data: string | Uint8Array): string => {
  const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data
  return `${Buffer.from(bytes.subarray(0, 4)).toString("hex")}…${bytes.length}#${crc32(bytes)}`
}

export const lineOf = (key: string | Uint8Array, content: Content | undefined): string =>
  [labelOf(key), content && labelOf(content.value), content?.expiresAt, content?.lease].join(" ")

/** What the store adds to each row: revisions, checksums and encryption. */
const rowBytes = 100

export class Model {
  readonly contents = new Map<string, Content>()
  readonly changes: Array<{ revision: number; key: string; line: string }> = []
  revision = 0

  get keys(): Array<string> {
    return [...this.contents.keys()].sort()
  }

  /** A lease, a deadline and each change in the history store the key once more. */
  get bytes(): number {
    let bytes = this.changes.reduce((sum, { key }) => sum + key.length + rowBytes, 0)
    for (const [key, { expiresAt, lease, value }] of this.contents)
      bytes += value.length + (key.length + rowBytes) * (expiresAt || lease ? 2 : 1)
    return bytes
  }

  /** Applies the writes of one request. */
  apply(writes: ReadonlyArray<Write>): void {
    const changes = writes.filter(([key, content]) => content || this.contents.has(key))
    if (changes.length > 0) this.revision += 1
    for (const [key, content] of changes.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      if (content === undefined) this.contents.delete(key)
      else this.contents.set(key, content)
      const line = lineOf(key, content && { value: content.value })
      this.changes.push({ revision: this.revision, key, line })
    }
  }

  /** An export leaves leased keys out. */
  withoutLeased(): Model {
    const copy = new Model()
    copy.apply([...this.contents].filter(([, { lease }]) => !lease))
    return copy
  }
}
