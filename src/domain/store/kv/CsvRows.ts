/**
 * Splits CSV into rows of cells (RFC 4180), in any encoding that `TextLines` accepts.
 *
 * A row ends in CR LF, LF or CR. A quoted cell keeps its line ends unchanged. A quote inside an unquoted cell
 * is an ordinary character, as in spreadsheets. The reader holds at most one row and one piece of input in
 * memory. An error includes the line number, but never the line's content. Proof: `CsvRows.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Result from "effect/Result"
import { TextUnreadable } from "../../base/bytes/Errors.ts"
import { Utf8Converter } from "../../base/bytes/TextLines.ts"
import * as Limits from "../../Limits.ts"
import { KeyValueLineInvalid } from "./Errors.ts"

export const delimiters = { comma: ",", semicolon: ";", tab: "\t", pipe: "|" } as const
export type Delimiter = keyof typeof delimiters

/**
 * The size limit of a row. The worst case is a value of the maximum size that consists only of quotes,
 * because CSV writes each quote twice (`""`). The limit leaves room for that value and for other columns.
 */
export const rowBytesMax = 8 * Limits.mebibyte
/** The maximum number of cells in a row. Excel has the same limit on columns. */
export const cellsMax = 16_384

export interface Cell {
  readonly text: string
  readonly isQuoted: boolean
  /** Whether spaces surround the cell. They are part of `text` only if the cell is not quoted. */
  readonly isPadded: boolean
}

export interface Row {
  /** The line on which the row begins, counted from 1. */
  readonly line: number
  readonly cells: ReadonlyArray<Cell>
  readonly delimiter: number | undefined
}

export type Refusal = KeyValueLineInvalid | TextUnreadable

export const invalid = (line: number, path: string, reason: string): KeyValueLineInvalid =>
  new KeyValueLineInvalid({ line, path, reason, format: "csv" })

const quote = 0x22
const space = 0x20
const tab = 0x09
const lineFeed = 0x0a
const carriageReturn = 0x0d
const delimiterBytes = new Set(Object.values(delimiters).map((text) => text.charCodeAt(0)))

/**
 * Where the reader is within a cell. `start` lasts while it has only spaces. `afterQuote` means that the
 * last byte was a quote, which either closes the cell or begins an escaped quote (`""`). `closed`
 * means that spaces follow the closing quote.
 */
type State = "start" | "unquoted" | "quoted" | "afterQuote" | "closed"

/**
 * A mutable reader that splits one CSV text into rows. After each call to `feed` or `end`, call `next` until
 * it returns `undefined`. Do not use the reader after a failure.
 */
export class CsvRowReader {
  private readonly utf8 = new Utf8Converter()
  private input: Buffer = Buffer.alloc(0)
  private position = 0
  private hasEnded = false
  private delimiter: number | undefined
  private state: State = "start"
  private previous = 0
  private line = 1
  private rowLine = 1
  private rowBytes = 0
  private cells: Array<Cell> = []
  private cell = Buffer.alloc(256)
  private cellBytes = 0
  private isIndented = false

  /** If `delimiter` is omitted, the reader uses the first comma, semicolon, tab or pipe outside quotes. */
  constructor(delimiter?: Delimiter) {
    this.delimiter = delimiter === undefined ? undefined : delimiters[delimiter].charCodeAt(0)
  }

  feed(piece: Uint8Array): void {
    this.queue(this.utf8.convert(piece))
  }

  /** Signals the end of the input. */
  end(): void {
    this.queue(this.utf8.end())
    this.hasEnded = true
  }

  /** Returns the next row, or `undefined` if more input is needed or the text has ended. */
  next(): Result.Result<Row | undefined, Refusal> {
    while (this.position < this.input.length) {
      const outcome = this.step(this.input[this.position++]!)
      if (outcome !== undefined) return outcome
    }
    const { problem } = this.utf8
    if (problem !== undefined) {
      return Result.fail(new TextUnreadable({ line: this.line, reason: problem }))
    }
    if (!this.hasEnded || this.rowBytes === 0) return Result.succeed(undefined)
    if (this.state === "quoted") {
      return this.fail("a quote is never closed; close it, or check that the file is complete")
    }
    return this.endRow()
  }

  /** Detects the delimiter again from the next row on. A title can hold another one. */
  forgetDelimiter(): void {
    this.delimiter = undefined
  }

  private queue(utf8: Buffer): void {
    this.input = Buffer.concat([this.input.subarray(this.position), utf8])
    this.position = 0
  }

  /** Consumes one byte. Returns the row if the byte completes it, or a failure if the byte is invalid. */
  private step(byte: number): Result.Result<Row, Refusal> | undefined {
    const completesLineEnd = byte === lineFeed && this.previous === carriageReturn
    const isLineEnd = byte === lineFeed || byte === carriageReturn
    this.previous = byte
    if (completesLineEnd && this.state !== "quoted") return undefined
    if (isLineEnd && !completesLineEnd) this.line += 1
    if (++this.rowBytes > rowBytesMax) {
      return this.fail(`the row has more than ${rowBytesMax} bytes; check for an unclosed quote`)
    }
    if (this.state === "quoted") {
      if (byte === quote) this.state = "afterQuote"
      else this.append(byte)
      return undefined
    }
    if (isLineEnd) return this.endRow()
    if (this.delimiter === undefined && delimiterBytes.has(byte)) this.delimiter = byte
    return byte === this.delimiter ? this.endCell() : this.continueCell(byte)
  }

  /** Handles a byte outside quotes that does not end the cell. */
  private continueCell(byte: number): Result.Result<never, Refusal> | undefined {
    const { state } = this
    if (state === "closed" || (state === "afterQuote" && byte !== quote)) {
      this.state = "closed"
      if (byte === space || byte === tab) return undefined
      return this.fail('text follows the closing quote; write a quote inside a cell as ""')
    }
    if (state === "start" && byte === quote) {
      this.isIndented = this.cellBytes > 0
      this.cellBytes = 0
    } else this.append(byte)
    if (state !== "unquoted" && byte !== space) this.state = byte === quote ? "quoted" : "unquoted"
    return undefined
  }

  private append(byte: number): void {
    if (this.cellBytes === this.cell.length) {
      this.cell = Buffer.concat([this.cell], 2 * this.cell.length)
    }
    this.cell[this.cellBytes++] = byte
  }

  private endCell(): Result.Result<never, Refusal> | undefined {
    if (this.cells.length === cellsMax) {
      return this.fail(`the row has more than ${cellsMax} cells; check that this is the right file`)
    }
    const text = this.cell.toString("utf8", 0, this.cellBytes)
    if (text.includes("\ufffd") && !isUtf8(this.cell.subarray(0, this.cellBytes)))
      return Result.fail(new TextUnreadable({ line: this.rowLine, reason: "notUtf8" }))
    const isQuoted = this.state === "afterQuote" || this.state === "closed"
    const isPadded = isQuoted ? this.isIndented || this.state === "closed" : text !== text.trim()
    this.cells.push({ text, isQuoted, isPadded })
    this.cellBytes = 0
    this.state = "start"
    return undefined
  }

  private endRow(): Result.Result<Row, Refusal> {
    const failure = this.endCell()
    if (failure !== undefined) return failure
    const row = { line: this.rowLine, cells: this.cells, delimiter: this.delimiter }
    this.cells = []
    this.rowBytes = 0
    this.rowLine = this.line
    return Result.succeed(row)
  }

  private fail(reason: string): Result.Result<never, Refusal> {
    return Result.fail(invalid(this.rowLine, `column ${this.cells.length + 1}`, reason))
  }
}
