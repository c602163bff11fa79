/** The CSV reader returns the cells that a writer wrote, however the text is encoded and cut into pieces. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as CsvRows from "../../../../src/domain/store/kv/CsvRows.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { failureOf } from "../../base/bytes/Decoding.ts"

function read(pieces: ReadonlyArray<Uint8Array>, delimiter?: CsvRows.Delimiter) {
  const reader = new CsvRows.CsvRowReader(delimiter)
  const rows: Array<CsvRows.Row> = []
  for (const piece of [...pieces, undefined]) {
    if (piece === undefined) reader.end()
    else reader.feed(piece)
    for (;;) {
      const row = reader.next()
      if (Result.isFailure(row)) return Result.fail(row.failure)
      if (row.success === undefined) break
      rows.push(row.success)
    }
  }
  return Result.succeed(rows)
}

const textsOf = (rows: ReadonlyArray<CsvRows.Row>) =>
  rows.map(({ cells }) => cells.map(({ text }) => text))
const rowsOf = (text: string, delimiter?: CsvRows.Delimiter) =>
  Result.getOrThrow(read([Buffer.from(text)], delimiter))
const messageOf = (input: string | Uint8Array) => failureOf(read([Buffer.from(input)])).message

const characters = [...'ab1 ",;\t|\r\n\\=ü😀']
const encodings: ReadonlyArray<(text: string) => Buffer> = [
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\u{feff}${text}`),
  (text) => Buffer.from(`\u{feff}${text}`, "utf16le"),
  (text) => Buffer.from(`\u{feff}${text}`, "utf16le").swap16()
]

describe("the CSV reader", () => {
  it.prop(
    "returns the cells that were written, for any delimiter, quoting, line ending, text encoding and chunk size",
    { seed: Schema.Int },
    ({ seed }) => {
      const { below } = seededNumbers(seed)
      const pick = <A>(choices: ReadonlyArray<A>) => choices[below(choices.length)]!
      const several = <A>(count: number, make: () => A) => Array.from({ length: count }, make)
      const textOf = () => several(below(6), () => pick(characters)).join("")
      const table = several(1 + below(5), () => several(2 + below(3), textOf))
      const quoted = (text: string) =>
        /[",;\t|\r\n]/.test(text) || below(4) === 0 ? `"${text.replaceAll('"', '""')}"` : text
      const [delimiter, end] = [pick(Object.values(CsvRows.delimiters)), pick(["\n", "\r\n", "\r"])]
      const lines = table.map((row) => row.map(quoted).join(delimiter))
      const bytes = pick(encodings)(lines.join(end) + pick(["", end]))
      const pieces: Array<Uint8Array> = []
      for (let at = 0; at < bytes.length; at += pieces.at(-1)!.length) {
        pieces.push(bytes.subarray(at, at + below(8)))
      }
      expect(textsOf(Result.getOrThrow(read(pieces)))).toEqual(table)
    }
  )

  it("splits cells at the given delimiter, or else at the first kind of delimiter that it finds outside quotes", () => {
    expect(textsOf(rowsOf('"a,b";c\n1,5;2'))).toEqual([
      ["a,b", "c"],
      ["1,5", "2"]
    ])
    expect(textsOf(rowsOf("a,b;c", "semicolon"))).toEqual([["a,b", "c"]])
  })

  it("keeps a quote inside an unquoted cell", () => {
    expect(textsOf(rowsOf('5" disk,{"a":1}'))).toEqual([['5" disk', '{"a":1}']])
  })

  it("gives each row the number of the line on which it begins, even if cells span several lines", () => {
    expect(rowsOf('a\r\n"b\r\nc\nd"\r\n\r\ne').map(({ line }) => line)).toEqual([1, 2, 5, 6])
  })

  it.each([
    ['a,"s3cret\nmore', "line 2 is invalid (column 2): a quote is never closed"],
    ['"s3cret\\"x",b', "line 2 is invalid (column 1): text follows the closing quote"]
  ])(
    "refuses a wrongly quoted row with an error that names the line and column, but not the content: %j",
    (row, message) => {
      expect(messageOf(`k,v\n${row}`)).toContain(message)
      expect(messageOf(`k,v\n${row}`)).not.toContain("s3cret")
    }
  )

  it("refuses Latin-1 text, and UTF-16 text that ends within a character", () => {
    expect(messageOf(Buffer.from("k,v\na,Zürich", "latin1"))).toMatch(/^line 2 .* not UTF-8/)
    const cut = Buffer.from("\u{feff}k,v\na,b", "utf16le").subarray(0, -1)
    expect(messageOf(cut)).toMatch(/^line 2 .* incomplete character/)
  })

  it("refuses a row with too many bytes or too many cells", () => {
    expect(messageOf(`"${"x".repeat(CsvRows.rowBytesMax)}`)).toMatch(/more than \d+ bytes/)
    expect(rowsOf(",".repeat(CsvRows.cellsMax - 1))[0]!.cells).toHaveLength(CsvRows.cellsMax)
    expect(messageOf(",".repeat(CsvRows.cellsMax))).toMatch(/more than \d+ cells/)
  })
})
