/**
 * Reads user-supplied keys and values as CSV with a header row (SPEC §2).
 *
 * A cell is stored as it is written, unless the header shows that spaces are padding. Titles and extra
 * columns are skipped, and an ambiguous row is rejected. An error includes the line number and the column. An
 * error never shows a cell's content, because even the first row might hold secret data.
 * Proof: `KeyValueCsv.test.ts`.
 */
import * as Result from "effect/Result"
import * as Command from "./Command.ts"
import {
  type Cell,
  CsvRowReader,
  type Delimiter,
  invalid,
  type Refusal,
  type Row
} from "./CsvRows.ts"
import type { ExportedEntry } from "./ExportFormat.ts"
import { RepeatedKeys } from "./RepeatedKeys.ts"
import * as SkippedFields from "./SkippedFields.ts"

/** Selects the columns of a CSV file by their names in the header row. Names are case-insensitive. */
export interface Options {
  /** The column that holds the keys. Default: "key". */
  readonly keyColumn?: string | undefined
  /** The column that holds the values. Default: "value". */
  readonly valueColumn?: string | undefined
  /** The character between the cells. The default is the first delimiter in the file. */
  readonly delimiter?: Delimiter | undefined
}

interface Header {
  readonly names: ReadonlyArray<string>
  readonly keyAt: number
  readonly valueAt: number
  /** The columns besides the key and the value. */
  readonly others: ReadonlyArray<{
    readonly at: number
    readonly label: string
    /** Why a cell in this column must be blank, if it must. */
    readonly refusal: string | undefined
    readonly isLifetime: boolean
  }>
  /** True if the key's or the value's name is padded, as in `key, value`. Unquoted cells lose theirs. */
  readonly isPadded: boolean
}

const titlesMax = 20

type Entries = Result.Result<ReadonlyArray<ExportedEntry>, Refusal>

/**
 * A mutable reader for one CSV input, which may arrive in pieces of any size. Do not use the reader after a
 * failure.
 */
export class KeyValueCsvReader {
  private readonly rows: CsvRowReader
  private readonly options: Options
  private readonly columns: readonly [key: string, value: string]
  /** Whether the user has named a column, and so expects the others to be left out. */
  private readonly isChosen: boolean
  private readonly keys = new RepeatedKeys()
  private readonly titles: Array<Row> = []
  private header: Header | undefined = undefined
  readonly skippedFields = new Set<string>()

  constructor(options: Options = {}) {
    this.rows = new CsvRowReader(options.delimiter)
    this.options = options
    this.columns = [options.keyColumn ?? "key", options.valueColumn ?? "value"]
    this.isChosen = options.keyColumn !== undefined || options.valueColumn !== undefined
  }

  warning(): string | undefined {
    const lines = this.titles.map(({ line }) => line).join(", ")
    const warnings = [
      lines !== "" && `the text above the header was skipped (line ${lines})`,
      !this.isChosen && SkippedFields.warningOf("columns", this.skippedFields)
    ]
    return warnings.filter(Boolean).join(". Also, ") || undefined
  }

  /** Reads the next piece of input, and returns the entries of all rows that are now complete. */
  push(piece: Uint8Array): Entries {
    this.rows.feed(piece)
    return this.readRows()
  }

  /** Call this after the last piece. Returns the entry of the last row, if that row has no line ending. */
  end(): Entries {
    this.rows.end()
    const entries = this.readRows()
    return Result.isSuccess(entries) && this.header === undefined
      ? Result.fail(this.headerMissing())
      : entries
  }

  private readRows(): Entries {
    const entries: Array<ExportedEntry> = []
    for (;;) {
      const next = this.rows.next()
      if (Result.isFailure(next)) return Result.fail(next.failure)
      const row = next.success
      if (row === undefined) return Result.succeed(entries)
      if (row.cells.every(isBlank)) continue
      if (this.header === undefined) {
        const refusal = this.seekHeader(row)
        if (refusal !== undefined) return Result.fail(refusal)
      } else {
        const entry = this.entryOf(row, this.header)
        if (Result.isFailure(entry)) return Result.fail(entry.failure)
        const isNew = this.keys.add(entry.success, row.line)
        if (Result.isFailure(isNew))
          return Result.fail(invalid(row.line, columnAt(this.header.keyAt), isNew.failure))
        if (isNew.success) entries.push(entry.success)
      }
    }
  }

  private missingIn({ cells }: Row): ReadonlyArray<string> {
    return this.columns.filter((name) => !cells.some(({ text }) => nameOf(text) === nameOf(name)))
  }

  private headerMissing(): Refusal {
    const row = this.titles.find((title) => this.missingIn(title).length === 1) ?? this.titles[0]
    if (row === undefined)
      return invalid(1, "header", "the input is empty; add the header `key,value`")
    return invalid(
      row.line,
      "header",
      `no column is named ${JSON.stringify(this.missingIn(row)[0])}. A row above the data must hold the column names. If the file uses other names or another delimiter, pass --key-column, --value-column or --delimiter`
    )
  }

  /** Takes the row for the header, for a title, or for PowerShell's `#TYPE` line. */
  private seekHeader(row: Row): Refusal | undefined {
    if (isDelimiterHint(row)) return undefined
    if (this.missingIn(row).length > 0) {
      if (this.options.delimiter === undefined) this.rows.forgetDelimiter()
      if (row.line === 1 && row.cells[0]!.text.startsWith("#TYPE ")) return undefined
      return this.titles.push(row) > titlesMax ? this.headerMissing() : undefined
    }
    const names = row.cells.map(({ text }) => nameOf(text))
    for (const column of this.columns) {
      const count = names.filter((name) => name === nameOf(column)).length
      if (count > 1) {
        const reason = `${count} columns are named ${JSON.stringify(column)}; keep only one`
        return invalid(row.line, "header", reason)
      }
    }
    const pair = this.columns.map((column) => names.indexOf(nameOf(column)))
    // Sorting a file moves its header between the pairs.
    const above = this.titles.find((title) => {
      const cells = cellsOf(title, row.delimiter)
      return pair.every((at) => !isBlank(cells[at]))
    })
    if (above !== undefined) {
      const reason = `the row might be data, but the header follows in line ${row.line}; move the header to the top, or remove the row if it is a title`
      return invalid(above.line, "whole row", reason)
    }
    // Unnamed first columns hold row numbers, as pandas and R write them.
    const namedFrom = names.findIndex((name) => name !== "")
    const others = row.cells.flatMap(({ text }, at) => {
      if (pair.includes(at)) return []
      const isSurplus = names[at] === "" && at > namedFrom && !this.isChosen
      const refusal = isSurplus ? unnamed : this.rivalryOf(text)
      const isLifetime = SkippedFields.isLifetime(text)
      if (names[at] !== "") SkippedFields.add(this.skippedFields, text.trim())
      return [{ at, label: text.trim() || columnAt(at), refusal, isLifetime }]
    })
    const isPadded = pair.some((at) => row.cells[at]!.isPadded)
    this.header = { names, keyAt: pair[0]!, valueAt: pair[1]!, others, isPadded }
    return undefined
  }

  /** Why a column named like the key or the value cannot be left out, unless the user chose another. */
  private rivalryOf(name: string): string | undefined {
    const part = SkippedFields.partNamedBy(name)
    const chosen = part === "key" ? this.options.keyColumn : this.options.valueColumn
    if (part === undefined || chosen !== undefined) return undefined
    return `this might hold the ${part}; choose a column with --${part}-column, or import base64 as JSON lines`
  }

  private entryOf(row: Row, header: Header): Result.Result<ExportedEntry, Refusal> {
    const { cells, line } = row
    const { keyAt, names, valueAt } = header
    const refuse = (path: string, reason: string) => Result.fail(invalid(line, path, reason))
    const [key, value] = [cells[keyAt], cells[valueAt]]
    // Programs omit or add empty last cells. But in a long row, an unquoted delimiter may have pushed the
    // end of the value into a column that is left out.
    const isCut =
      cells.length > names.length && !cells.slice(Math.max(keyAt, valueAt) + 1).every(isBlank)
    if (key === undefined || value === undefined || isCut) {
      return refuse(
        "number of cells",
        `this row has ${cells.length} ${cells.length === 1 ? "cell" : "cells"}, but the header has ${names.length}. Give each row one cell per column, and quote cells that contain the delimiter`
      )
    }
    if (cells.every(({ text }, at) => nameOf(text) === names[at])) {
      return refuse("whole row", "the row repeats the header; remove it")
    }
    for (const { at, isLifetime, label, refusal } of header.others) {
      if (at >= cells.length) break
      if (isBlank(cells[at])) continue
      if (refusal !== undefined) return refuse(columnAt(at), refusal)
      if (isLifetime && !SkippedFields.isNoLifetime(cells[at]!.text))
        return refuse(columnAt(at), SkippedFields.lifetimeRefusal)
      SkippedFields.add(this.skippedFields, label)
    }
    if (header.isPadded && (hidesQuote(key) || hidesQuote(value))) {
      const at = hidesQuote(key) ? keyAt : valueAt
      return refuse(columnAt(at), "only spaces may precede an opening quote; remove the tab")
    }
    if (!header.isPadded && key.isPadded && !key.isQuoted) {
      return refuse(
        columnAt(keyAt),
        "the cell begins or ends with a space; remove the space, or quote the cell to keep it"
      )
    }
    const bytesOf = ({ isQuoted, text }: Cell): Buffer =>
      Buffer.from(header.isPadded && !isQuoted ? text.trim() : text)
    const entry = { key: bytesOf(key), value: bytesOf(value) }
    const refusal = Command.putRefusalOf(entry)
    if (refusal === undefined) return Result.succeed(entry)
    return refuse(columnAt(refusal._tag === "ValueTooLarge" ? valueAt : keyAt), refusal.message)
  }
}

const isBlank = (cell: Cell | undefined) =>
  cell === undefined || (cell.isQuoted ? cell.text : cell.text.trim()) === ""
const nameOf = (text: string) => text.trim().normalize().toLowerCase()
const columnAt = (index: number) => `column ${index + 1}`

/** Whether trimming would leave a cell that looks quoted, but was not read as such. */
const hidesQuote = ({ isQuoted, text }: Cell) => !isQuoted && text.trimStart().startsWith('"')

/** Splits a title at the header's delimiter. The row reader took the first one that it met. */
function cellsOf(title: Row, delimiter: number | undefined): ReadonlyArray<Cell> {
  if (title.delimiter === undefined || delimiter === undefined || title.delimiter === delimiter)
    return title.cells
  const line = title.cells.map(({ text }) => text).join(String.fromCharCode(title.delimiter))
  const texts = line.split(String.fromCharCode(delimiter))
  return texts.map((text) => ({ text, isQuoted: false, isPadded: false }))
}

/** Whether the row is Excel's delimiter hint, such as `sep=;`. The row reader has taken its delimiter. */
const isDelimiterHint = ({ cells }: Row) =>
  cells.length === 2 && nameOf(cells[0]!.text) === "sep=" && cells[1]!.text === ""

const unnamed =
  "this cell is in a column without a name; name the column, or quote cells that contain the delimiter"
