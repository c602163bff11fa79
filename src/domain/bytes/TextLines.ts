/**
 * Reads a text file line by line. Accepts UTF-8 and UTF-16, with or without a byte-order mark. Lines end in
 * LF or CR LF. The last line does not need a line ending.
 *
 * Editors and shells save text in different encodings, and the result must be the same for each encoding.
 * Invalid bytes are an error, because a replacement character would silently change a value. Memory use is
 * limited to one line plus one piece of input. Proof: `TextLines.test.ts`.
 */
import * as Result from "effect/Result"
import { ByteQueue } from "./ByteQueue.ts"
import { asBuffer } from "./ByteReader.ts"
import { TextUnreadable } from "./Errors.ts"

export interface Line {
  /** Counted from 1. */
  readonly number: number
  /** The text without the line ending. */
  readonly text: string
}

/** Decodes a whole text, and joins its lines with line feeds. */
export function decode(bytes: Uint8Array): Result.Result<string, TextUnreadable> {
  const reader = new SavedTextReader({ lineBytesMax: Number.POSITIVE_INFINITY })
  reader.feed(bytes)
  reader.end()
  const lines: Array<string> = []
  for (;;) {
    const line = reader.next()
    if (Result.isFailure(line)) return Result.fail(line.failure)
    if (line.success === undefined) return Result.succeed(lines.join("\n"))
    lines.push(line.success.text)
  }
}

/**
 * Splits incoming bytes into lines. Mutable: use one reader per text, and do not use it after a failure.
 * After each `feed` and after `end`, call `next` until it returns `undefined`. If the text ends with a line
 * feed, the last line is empty.
 */
export class SavedTextReader {
  private readonly utf8 = new Utf8Converter()
  private readonly bytes = new ByteQueue()
  /**
   * The size of each complete line, including its line feed. The first `linesTaken` of these lines have
   * already been returned.
   */
  private lines: Array<number> = []
  private linesTaken = 0
  /** The total size of the complete lines that have not been returned yet. */
  private linesBytes = 0
  private lineNumber = 0
  private state: "open" | "ended" | "done" = "open"
  private readonly lineBytesMax: number

  /** `lineBytesMax` limits the size of a line, measured after the conversion to UTF-8. */
  constructor({ lineBytesMax }: { readonly lineBytesMax: number }) {
    this.lineBytesMax = lineBytesMax
  }

  feed(piece: Uint8Array): void {
    this.queue(this.utf8.convert(piece))
  }

  /** Signals the end of the input. */
  end(): void {
    this.queue(this.utf8.end())
    this.state = "ended"
  }

  /** Returns the next line, or `undefined` if more input is needed or the text has ended. */
  next(): Result.Result<Line | undefined, TextUnreadable> {
    const completeLineBytes = this.lines[this.linesTaken]
    const length = completeLineBytes ?? this.bytes.length
    if (length > this.lineBytesMax) return this.fail("lineTooLong")
    if (completeLineBytes === undefined) {
      if (this.utf8.problem !== undefined) return this.fail(this.utf8.problem)
      if (this.state !== "ended") return Result.succeed(undefined)
      this.state = "done"
    }
    const text = textOf(this.bytes.take(length))
    if (text === undefined) return this.fail("notUtf8")
    if (completeLineBytes !== undefined) {
      this.linesTaken += 1
      this.linesBytes -= completeLineBytes
    }
    this.lineNumber += 1
    return Result.succeed({ number: this.lineNumber, text })
  }

  private queue(utf8: Buffer): void {
    const before = this.bytes.length
    this.bytes.push(utf8)
    this.lines = this.lines.slice(this.linesTaken)
    this.linesTaken = 0
    for (let end = utf8.indexOf(lineFeed); end >= 0; end = utf8.indexOf(lineFeed, end + 1)) {
      const lineBytes = before + end + 1 - this.linesBytes
      this.lines.push(lineBytes)
      this.linesBytes += lineBytes
    }
  }

  private fail(reason: TextUnreadable["reason"]): Result.Result<never, TextUnreadable> {
    return Result.fail(new TextUnreadable({ line: this.lineNumber + 1, reason }))
  }
}

/** Converts text in any supported encoding to UTF-8 without a byte-order mark. A converter is mutable. */
export class Utf8Converter {
  /** Why the conversion stopped, if it did. */
  problem: TextUnreadable["reason"] | undefined = undefined
  /** The first bytes of the input, which are kept here until the encoding can be detected. */
  private beginning: Buffer | undefined = Buffer.alloc(0)
  /** The decoder for UTF-16 input, or `undefined` if the input is already UTF-8. */
  private utf16: Utf16Decoder | undefined = undefined

  convert(piece: Uint8Array): Buffer {
    if (this.beginning === undefined) return this.transcode(piece)
    this.beginning = Buffer.concat([this.beginning, piece])
    return this.beginning.length < markBytesMax ? nothing : this.begin(this.beginning)
  }

  end(): Buffer {
    const rest = this.beginning === undefined ? nothing : this.begin(this.beginning)
    if (this.utf16?.hasRest() === true) this.problem ??= "notUtf16"
    return rest
  }

  private begin(beginning: Buffer): Buffer {
    this.beginning = undefined
    const encoding = detectEncoding(beginning)
    this.problem = encoding.problem
    if (encoding.utf16 !== undefined) this.utf16 = new Utf16Decoder(encoding.utf16)
    return this.transcode(beginning.subarray(encoding.markBytes))
  }

  private transcode(piece: Uint8Array): Buffer {
    if (this.problem !== undefined) return nothing
    if (this.utf16 === undefined) return asBuffer(piece)
    const text = this.utf16.decode(piece)
    const loneSurrogateAt = text.search(/\p{Surrogate}/u)
    if (loneSurrogateAt < 0) return Buffer.from(text)
    this.problem = "notUtf16"
    return Buffer.from(text.slice(0, loneSurrogateAt))
  }
}

type ByteOrder = "littleEndian" | "bigEndian"

/**
 * Decodes UTF-16 piece by piece, and keeps an incomplete last character for the next piece. The caller must
 * check for lone surrogates. Mutable.
 */
class Utf16Decoder {
  /** The leading bytes of an incomplete character. */
  private rest: Buffer = nothing
  private readonly order: ByteOrder

  constructor(order: ByteOrder) {
    this.order = order
  }

  decode(piece: Uint8Array): string {
    const bytes = Buffer.concat([this.rest, piece])
    const unitsBytes = bytes.length - (bytes.length % 2)
    const last = bytes[unitsBytes - (this.order === "bigEndian" ? 2 : 1)] ?? 0
    const isFirstHalf = last >= 0xd8 && last <= 0xdb
    const wholeBytes = isFirstHalf ? unitsBytes - 2 : unitsBytes
    this.rest = bytes.subarray(wholeBytes)
    const whole = bytes.subarray(0, wholeBytes)
    return (this.order === "bigEndian" ? whole.swap16() : whole).toString("utf16le")
  }

  hasRest(): boolean {
    return this.rest.length > 0
  }
}

interface Encoding {
  /** The size of the byte-order mark. */
  readonly markBytes: number
  readonly utf16?: ByteOrder
  readonly problem?: TextUnreadable["reason"]
}

const signatures: ReadonlyArray<readonly [beginning: ReadonlyArray<number>, Encoding]> = [
  [[0xef, 0xbb, 0xbf], { markBytes: 3 }],
  [[0xff, 0xfe, 0x00, 0x00], { markBytes: 4, problem: "utf32" }],
  [[0x00, 0x00, 0xfe, 0xff], { markBytes: 4, problem: "utf32" }],
  [[0xff, 0xfe], { markBytes: 2, utf16: "littleEndian" }],
  [[0xfe, 0xff], { markBytes: 2, utf16: "bigEndian" }],
  // The magic numbers of gzip, zstd and xz.
  [[0x1f, 0x8b], { markBytes: 0, problem: "compressed" }],
  [[0x28, 0xb5, 0x2f, 0xfd], { markBytes: 0, problem: "compressed" }],
  [[0xfd, 0x37, 0x7a, 0x58], { markBytes: 0, problem: "compressed" }]
]
const markBytesMax = 4

function detectEncoding(beginning: Buffer): Encoding {
  const signature = signatures.find(([bytes]) => bytes.every((byte, at) => beginning[at] === byte))
  if (signature !== undefined) return signature[1]
  // There is no byte-order mark. Text contains no NUL characters, so a zero byte indicates UTF-16.
  const [first = 0, second = 0] = beginning
  if (first === 0 && second !== 0) return { markBytes: 0, utf16: "bigEndian" }
  if (first !== 0 && second === 0 && beginning.length > 1) {
    return { markBytes: 0, utf16: "littleEndian" }
  }
  return { markBytes: 0 }
}

const nothing: Buffer = Buffer.alloc(0)
const lineFeed = 0x0a
const carriageReturn = 0x0d

const utf8Decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })

/** Decodes one line without its line ending. Returns `undefined` if it is not valid UTF-8. */
function textOf(line: Buffer): string | undefined {
  let end = line.length
  if (line[end - 1] === lineFeed) end -= 1
  while (line[end - 1] === carriageReturn) end -= 1
  try {
    return utf8Decoder.decode(line.subarray(0, end))
  } catch {
    return undefined
  }
}
