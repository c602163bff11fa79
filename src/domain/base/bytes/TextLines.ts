/**
 * Reads a text file line by line. It is UTF-8, unless its byte-order mark says UTF-16. Lines end in LF or
 * CR LF. The last line does not need a line ending.
 *
 * Editors and shells save text in different encodings, and the result must be the same for each encoding.
 * Invalid bytes are an error, because a replacement character would silently change a value. Memory use is
 * limited to one line plus one piece of input. Proof: `TextLines.test.ts`.
 */
import { TextDecoder } from "node:util"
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

/** Converts text to UTF-8 without a byte-order mark. UTF-8 is not checked here. A converter is mutable. */
export class Utf8Converter {
  /** Why the conversion stopped, if it did. */
  problem: TextUnreadable["reason"] | undefined = undefined
  /** The first bytes of the input, until they can hold a byte-order mark. */
  private beginning: Buffer | undefined = nothing
  private utf16: readonly [lenient: TextDecoder, strict: TextDecoder] | undefined = undefined

  convert(piece: Uint8Array, { stream } = { stream: true }): Buffer {
    if (this.problem !== undefined) return nothing
    if (this.beginning === undefined) return this.transcode(piece, stream)
    const bytes = Buffer.concat([this.beginning, piece])
    this.beginning = stream && bytes.length < 4 ? bytes : undefined
    if (this.beginning !== undefined) return nothing
    const label = utf16Labels[bytes.toString("hex", 0, 2)]
    if (label) this.utf16 = [new TextDecoder(label), new TextDecoder(label, { fatal: true })]
    const utf8 = this.transcode(
      bytes.subarray(bytes.toString("hex", 0, 3) === "efbbbf" ? 3 : 0),
      stream
    )
    // Such text is valid UTF-8, so a later error would not name the cause.
    if (utf8[0] === 0 || bytes[1] === 0) this.problem = "hasNul"
    return this.problem === "hasNul" ? nothing : utf8
  }

  private transcode(bytes: Uint8Array, stream: boolean): Buffer {
    if (this.utf16 === undefined) return asBuffer(bytes)
    const [lenient, strict] = this.utf16
    const text = lenient.decode(bytes, { stream })
    if (Result.isSuccess(Result.try(() => strict.decode(bytes, { stream }))))
      return Buffer.from(text)
    this.problem = "notUtf16"
    // The text before the damage gives the error its line.
    return Buffer.from(text.split("\ufffd", 1)[0]!)
  }

  end(): Buffer {
    return this.convert(nothing, { stream: false })
  }
}

const utf16Labels: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" }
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
