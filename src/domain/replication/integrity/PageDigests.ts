/**
 * One member's side of a comparison: the digests of a page of rows, as they were at one log index (SPEC §26).
 *
 * A member cannot read its state at an earlier index. So it notes which rows it has written since its last
 * answer. Every other row is the same at any index since then.
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import { hash } from "node:crypto"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { LogIndex, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { type Changes, keyText } from "../../storage/Changes.ts"
import * as RewriteRecord from "../../storage/RewriteRecord.ts"
import type { Row, StateReader } from "../../storage/StateTransaction.ts"
import * as RowCheck from "./RowCheck.ts"
import * as StateScan from "./StateScan.ts"

const Bound = Schema.Uint8Array.check(Schema.isMaxLength(1_200))

export const Request = Schema.Struct({
  /** Identifies the comparison. */
  id: Schema.String.check(Schema.isMaxLength(64)),
  /** The index at which the rows are compared. */
  index: LogIndex,
  table: Schema.Literals(RowCheck.tables),
  from: Bound,
  until: Schema.optional(Bound),
  /** Asks for a summary instead of a page. */
  wantsSummary: Schema.optional(Schema.Boolean),
  /** Also asks where this member's next old row can be, after the key `from`. */
  wantsNextKey: Schema.optional(Schema.Boolean)
})
export type Request = typeof Request.Type

/** Keys are strings with one character for each byte, which sort like the bytes. */
export const Page = Schema.Struct({
  /** In ascending order. No keys mean that the table has ended. */
  keys: Schema.Array(Schema.String),
  /** One for each key. A damaged row has the digest `damaged`. */
  digests: Schema.Array(Schema.String),
  /** The keys that may have been written or removed after the requested index. */
  written: Schema.Array(Schema.String)
})
export type Page = typeof Page.Type

/** One digest of many rows as they are stored. Equal bytes have equal contents, so nothing is decrypted. */
const Summary = Schema.Struct({ last: Schema.String, count: Schema.Int, digest: Schema.String })
const summaryPage = { limit: 512, bytesMax: Limits.mebibyte, isTolerant: true } as const

export const Answer = Schema.Struct({
  /** The member's applied index. The next request may name this index or a later one. */
  index: LogIndex,
  revision: Revision,
  /** Absent if the member does not know what it has written since the requested index. */
  page: Schema.optional(Page),
  /** Absent at the end of the table, and if the store reports a damaged row or returns rows out of order. */
  summary: Schema.optional(Summary),
  /** Answers `wantsNextKey`. Without a `key`, only new rows follow. */
  next: Schema.optional(Schema.Struct({ key: Schema.optional(Schema.Uint8Array) }))
})
export type Answer = typeof Answer.Type

export const damaged = ""

/** A member that writes more between two requests stops taking notes, and its next answer has no page. */
const writtenBytesMax = 2 * Limits.mebibyte
const overheadBytes = 16

interface Notes {
  readonly table: RowCheck.CheckedTable
  readonly since: LogIndex
  readonly file: unknown
  readonly keys: Set<string>
  bytes: number
}

/** Answers the requests of one comparison. Mutable. */
export class PageDigests {
  private notes: Notes | undefined

  /** Call this for every commit of the state. */
  observe(changes: Changes): void {
    const { notes } = this
    if (notes === undefined || !changes.has(notes.table)) return
    changes.forEach((table, text) => {
      if (table !== notes.table || notes.keys.has(text)) return
      notes.keys.add(text)
      notes.bytes += text.length + overheadBytes
    })
    if (notes.bytes > writtenBytesMax) this.notes = undefined
  }

  /**
   * `file` must change when a snapshot replaces the state, because that changes rows without a commit. Throws
   * `RecordCorrupted`. Returns `undefined` if the keys of the page are not known.
   */
  answer(
    request: Request,
    reader: StateReader,
    file: unknown,
    opening: StateScan.Opening
  ): Answer | undefined {
    const { from, table, until } = request
    const reading = StateScan.readingOf(reader, opening)
    const { index, revision } = reading
    const { notes } = this
    this.notes = { table, since: index, file, keys: new Set(), bytes: 0 }
    if (request.wantsSummary) {
      const summary = summaryOf(reader.range(table, { ...summaryPage, from, until }), from)
      return { index, revision, summary }
    }
    if (notes?.table !== table || notes.file !== file) return { index, revision }
    if (request.index < notes.since || request.index > index) return { index, revision }
    const rows = reader.range(table, { ...StateScan.page, from, until })
    if (rows.some(({ damage }) => damage === "head")) return undefined
    const keys = rows.map(({ key }) => keyText(key))
    const record = reader.get("sidecar", RewriteRecord.key)
    const resealing = record && Result.getOrThrow(RewriteRecord.decode(reading.groupId, record))
    // Each member seals the older values when it copies its state, so they count as sealed on all.
    const countsAsSealed = RewriteRecord.isLeftToCopies(resealing)
    const digests = rows.map((row) => {
      const content = RowCheck.contentOf(table, row, reading)
      return digestOf(content && countsAsSealed ? RowCheck.asSealed(table, row, content) : content)
    })
    const [first, last] = [keyText(from), keys.at(-1)]
    const isInPage = (key: string) => key >= first && (last === undefined || key <= last)
    const written = index === request.index ? [] : [...notes.keys].filter(isInPage)
    return { index, revision, page: { keys, digests, written } }
  }
}

function summaryOf(rows: ReadonlyArray<Row>, from: Uint8Array): Answer["summary"] {
  const isInOrder = ({ key }: Row, at: number): boolean =>
    at === 0 ? Buffer.compare(key, from) >= 0 : Buffer.compare(key, rows[at - 1]!.key) > 0
  const isDamaged = rows.some(({ damage }) => damage !== undefined)
  if (rows.length === 0 || isDamaged || !rows.every(isInOrder)) return undefined
  const size = rows.reduce((sum, { key, value }) => sum + 8 + key.length + value.length, 0)
  const all = ByteWriter.allocate(size)
  for (const { key, value } of rows) all.u32(key.length).bytes(key).u32(value.length).bytes(value)
  return { last: keyText(rows.at(-1)!.key), count: rows.length, digest: hash("sha256", all.done()) }
}

const digestOf = (content: RowCheck.Content | undefined): string =>
  content === undefined ? damaged : hash("sha256", Buffer.concat(content), "base64").slice(0, 22)
