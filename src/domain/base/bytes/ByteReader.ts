/**
 * A bounds-checked cursor over untrusted bytes.
 *
 * A decoder must refuse every invalid input with a reason. It must never throw, hang, or allocate memory
 * based on an unchecked length. The reader makes this easy, because **it remembers the first refusal**. After
 * a refusal, every number or count reads as 0, and every byte string reads as empty. A decoder therefore need
 * not check for an error after each field. It calls the method {@link ByteReader.end} once, which returns
 * either the value or the first refusal.
 *
 * Every decoder in `src/domain` returns a `Result`. Decoders of byte formats fail with {@link Malformed}.
 * Decoders of stored state fail with their own corruption errors, which use the same reasons.
 *
 * The reader never reads outside its input and never returns an inexact number. It does not copy the input:
 * the method {@link ByteReader.bytes} returns a view. Proof: `ByteReader.test.ts`, and the fuzz test of every
 * decoder.
 */
import * as Result from "effect/Result"
import { Malformed, type Reason } from "./Errors.ts"

/** What a decoder of a byte format returns. */
export type Decoded<A> = Result.Result<A, Malformed>

const nothing = Buffer.alloc(0)

/** Reads big-endian integers. Create a new reader for each decode, and do not share it. */
export class ByteReader {
  readonly #format: string
  readonly #bytes: Buffer
  #offset = 0
  #refusal: Malformed | undefined = undefined

  /** `format` names the format in errors, for example `"proposal envelope"`. */
  constructor(format: string, bytes: Uint8Array) {
    this.#format = format
    this.#bytes = asBuffer(bytes)
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset
  }

  /**
   * Whether the input has been refused. A decoding loop must stop when this becomes true. A loop may skip the
   * check if its number of iterations comes from the method {@link count}, which limits that number to what
   * the input can hold.
   */
  get isRefused(): boolean {
    return this.#refusal !== undefined
  }

  u8(): number {
    const at = this.#take(1)
    return at < 0 ? 0 : this.#bytes[at]!
  }

  /** Returns the next byte without consuming it, or 0 if there is none. */
  peekU8(): number {
    return this.#refusal === undefined ? (this.#bytes[this.#offset] ?? 0) : 0
  }

  u16(): number {
    const at = this.#take(2)
    return at < 0 ? 0 : this.#bytes.readUInt16BE(at)
  }

  u32(): number {
    const at = this.#take(4)
    return at < 0 ? 0 : this.#bytes.readUInt32BE(at)
  }

  /** Refuses a value above 2^53 − 1 as `outOfRange`, because a JavaScript number cannot hold it exactly. */
  u64(): number {
    const at = this.#take(8)
    if (at < 0) return 0
    const high = this.#bytes.readUInt32BE(at)
    if (high > 0x1f_ffff) return this.#refuseAt("outOfRange", at)
    return high * 2 ** 32 + this.#bytes.readUInt32BE(at + 4)
  }

  /** Reads an unsigned 64-bit integer, without a range check. */
  u64BigInt(): bigint {
    const at = this.#take(8)
    return at < 0 ? 0n : this.#bytes.readBigUInt64BE(at)
  }

  /** Returns the next `length` bytes as a view of the input. */
  bytes(length: number): Buffer {
    const at = this.#take(length)
    return at < 0 ? nothing : this.#bytes.subarray(at, at + length)
  }

  /** Returns the remaining bytes as a view of the input. */
  rest(): Buffer {
    return this.bytes(this.remaining)
  }

  /** Reads a 128-bit identifier as 32 lower-case hex digits. */
  hex128(): string {
    return this.#hex(16)
  }

  /** Reads a 256-bit digest as 64 lower-case hex digits. */
  hex256(): string {
    return this.#hex(32)
  }

  #hex(size: number): string {
    const at = this.#take(size)
    return at < 0 ? "" : this.#bytes.toString("hex", at, at + size)
  }

  /** Reads a number with the method `read`, and refuses it unless it lies in `[min, max]`. */
  within(read: "u8" | "u16" | "u32" | "u64", min: number, max: number): number {
    const at = this.#offset
    const value = this[read]()
    if (this.isRefused || (value >= min && value <= max)) return value
    return this.#refuseAt("outOfRange", at)
  }

  /** Reads a tag or flag byte, and refuses it with `reason` unless it lies in `[min, max]`. */
  choice(min: number, max: number, reason: "unknownFlag" | "unknownTag" | "outOfRange"): number {
    const at = this.#offset
    const value = this.u8()
    if (this.isRefused || (value >= min && value <= max)) return value
    return this.#refuseAt(reason, at)
  }

  /** Reads a length with the method `read`, then that many bytes. The length must lie in `[min, max]`. */
  block(read: "u8" | "u16" | "u32", min: number, max: number): Buffer {
    return this.bytes(this.within(read, min, max))
  }

  /**
   * Reads the number of items in a list. Refuses the number as `truncated` if the remaining input is too
   * short for that many items of `itemBytesMin` bytes. So a decoder never allocates a longer list than its
   * input can fill.
   */
  count(read: "u8" | "u16" | "u32", itemBytesMin: number): number {
    const at = this.#offset
    const value = this[read]()
    if (value * itemBytesMin <= this.remaining) return value
    return this.#refuseAt("truncated", at)
  }

  /** Reads a version byte, and refuses any version other than `supported`. */
  version(supported: number): void {
    const at = this.#offset
    if (this.u8() !== supported) this.#refuseAt("unknownVersion", at)
  }

  /** Reads a version byte, and refuses it unless it lies in `[1, newest]`. */
  versionUpTo(newest: number): number {
    const at = this.#offset
    const version = this.u8()
    return version >= 1 && version <= newest ? version : this.#refuseAt("unknownVersion", at)
  }

  /** Refuses the input. Only the first refusal is reported. Returns 0, for use in expressions. */
  refuse(reason: Reason): 0 {
    return this.#refuseAt(reason, this.#offset)
  }

  /** Ends the decode. Succeeds with `value` if nothing was refused and no bytes remain. */
  end<A>(value: A): Decoded<A> {
    if (this.remaining > 0) this.refuse("trailingBytes")
    return this.#refusal === undefined ? Result.succeed(value) : Result.fail(this.#refusal)
  }

  /** Ends the decode with a failure. Reports the first refusal if there was one, and `reason` otherwise. */
  refused(reason: Reason): Result.Result<never, Malformed> {
    this.refuse(reason)
    return Result.fail(this.#refusal!)
  }

  #take(length: number): number {
    if (this.#refusal !== undefined) return -1
    if (length < 0 || length > this.remaining) {
      this.refuse("truncated")
      return -1
    }
    const at = this.#offset
    this.#offset += length
    return at
  }

  #refuseAt(reason: Reason, offset: number): 0 {
    this.#refusal ??= new Malformed({ format: this.#format, reason, offset })
    return 0
  }
}

/** Returns a `Buffer` view of the same memory, because `Buffer` has the fastest read methods. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
