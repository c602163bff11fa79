/**
 * Splits one JSON document into the objects of its main list, and the rest. The dump of a whole store can
 * then be read with one entry in memory, even if the dump is a single line.
 * Proof: `test/domain/store/kv/ForeignFormats.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Result from "effect/Result"
import { TextUnreadable } from "../../base/bytes/Errors.ts"
import { Utf8Converter } from "../../base/bytes/TextLines.ts"
import * as Limits from "../../Limits.ts"
import type { KeyValueLineInvalid } from "./Errors.ts"
import * as JsonSource from "./JsonSource.ts"

export interface Part {
  /** The line on which the part begins, counted from 1. */
  readonly line: number
  readonly text: string
  readonly content: unknown
}

export interface Options {
  /** Matches the text up to the list's opening bracket, without white space. Default: there is no list. */
  readonly list?: RegExp
  readonly invalid: (line: number, reason: string) => KeyValueLineInvalid
}

type Read<A> = Result.Result<A, KeyValueLineInvalid | TextUnreadable>
type Use = (item: Part) => Read<void>

const ignore: Use = () => Result.void
const partBytesMax = 4 * Limits.mebibyte
const depthMax = 100
/** The list must begin within this many bytes. */
const headBytesMax = 4_096
const notJson =
  "the input is not one complete JSON document (look for a comment, a wrong comma or a missing quote)"

/** The bytes of one part. */
class PartBytes {
  bytes: Buffer = Buffer.alloc(256)
  length = 0
  line = 1

  add(byte: number): void {
    if (this.length === this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * this.length)
    this.bytes[this.length++] = byte
  }
}

/** A mutable reader for one document. Do not use it after a failure. */
export class JsonPartReader {
  private readonly utf8 = new Utf8Converter()
  private readonly rest = new PartBytes()
  private readonly item = new PartBytes()
  private readonly options: Options
  private line = 1
  private depth = 0
  /** The depth directly inside the list, while the list is open. */
  private listDepth: number | undefined = undefined
  /** The characters that can come next directly inside the list. */
  private expected = ""
  private isInString = false
  private isEscaped = false

  constructor(options: Options) {
    this.options = options
  }

  /** Passes each item that is now complete to `use`, and stops at the first failure. */
  push(piece: Uint8Array, use: Use = ignore): Read<void> {
    return this.scan(this.utf8.convert(piece), use)
  }

  /** Returns the document without the items of its list. */
  end(use: Use = ignore): Read<Part> {
    return Result.flatMap(this.scan(this.utf8.end(), use), () =>
      this.depth > 0 ? this.refuse("the input is cut off") : this.take(this.rest)
    )
  }

  private scan(bytes: Buffer, use: Use): Read<void> {
    for (const byte of bytes) {
      const problem = this.add(byte)
      if (problem !== undefined) return this.refuse(problem)
      if (this.depth !== this.listDepth || this.item.length === 0) continue
      const result = Result.flatMap(this.take(this.item), use)
      if (Result.isFailure(result)) return result
    }
    const reason = this.utf8.problem
    return reason === undefined
      ? Result.void
      : Result.fail(new TextUnreadable({ line: this.line, reason }))
  }

  /** Returns a problem, if there is one. */
  private add(byte: number): string | undefined {
    const character = String.fromCharCode(byte)
    if (character === "\n") this.line += 1
    if (this.depth === this.listDepth) {
      if (" \t\r\n".includes(character)) return undefined
      if (!this.expected.includes(character))
        return "expected a list of objects, separated by commas"
      this.expected = character === "," ? "{" : ",]"
      if (character === ",") return undefined
      if (character === "]") this.listDepth = undefined
      this.item.line = this.line
    }
    const part = this.listDepth === undefined ? this.rest : this.item
    if (part.length === partBytesMax) return `an object has more than ${partBytesMax} bytes`
    part.add(byte)
    this.track(character)
    return this.depth > depthMax
      ? `the input is nested more than ${depthMax} levels deep`
      : undefined
  }

  private track(character: string): void {
    if (this.isEscaped) this.isEscaped = false
    else if (character === '"') this.isInString = !this.isInString
    else if (this.isInString) this.isEscaped = character === "\\"
    else if (character === "}" || character === "]") this.depth -= 1
    else if (character === "{" || character === "[") {
      this.depth += 1
      if (character === "[" && this.isAtList()) {
        this.listDepth = this.depth
        this.expected = "{]"
      }
    }
  }

  private isAtList(): boolean {
    const { bytes, length } = this.rest
    if (this.listDepth !== undefined || this.depth > 2 || length > headBytesMax) return false
    return this.options.list?.test(bytes.toString("latin1", 0, length).replace(/\s/g, "")) === true
  }

  private take(part: PartBytes): Read<Part> {
    const { line } = part
    const bytes = part.bytes.subarray(0, part.length)
    part.length = 0
    if (!isUtf8(bytes)) return Result.fail(new TextUnreadable({ line, reason: "notUtf8" }))
    const text = bytes.toString()
    // The parser's own message would quote the input, which might hold a secret.
    return Result.try({
      try: (): Part => ({ line, text, content: JSON.parse(text) }),
      catch: () =>
        this.options.invalid(
          line - 1 + JsonSource.lineAt(text, JsonSource.syntaxErrorAt(text)),
          notJson
        )
    })
  }

  private refuse(reason: string): Read<never> {
    return Result.fail(this.options.invalid(this.line, reason))
  }
}
