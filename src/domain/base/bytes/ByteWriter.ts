/**
 * Fills a buffer whose size is known in advance.
 *
 * An encoder computes its size and allocates once. If it then writes more or fewer bytes, it has a bug, and
 * the result must not reach the disk. The buffer starts uninitialized and can hold unrelated data, so
 * {@link ByteWriter.done} checks that every byte was written.
 * Proof: `ByteWriter.test.ts`.
 */
import { invariant } from "../../Invariant.ts"

/**
 * Writes big-endian integers. Throws on a write past the end, or on a number that is too large for its field.
 */
export class ByteWriter {
  readonly #bytes: Buffer
  readonly #end: number
  #offset: number

  private constructor(bytes: Buffer, from: number, until: number) {
    this.#bytes = bytes
    this.#offset = from
    this.#end = until
  }

  /** Creates a writer for exactly `size` bytes. */
  static allocate(size: number): ByteWriter {
    return new ByteWriter(Buffer.allocUnsafe(size), 0, size)
  }

  /** Creates a writer for `[from, from + size)` of an existing buffer. Other bytes are not touched. */
  static within(bytes: Buffer, from: number, size: number): ByteWriter {
    invariant(from >= 0 && from + size <= bytes.length, "a writer's range lies inside its buffer")
    return new ByteWriter(bytes, from, from + size)
  }

  u8(value: number): this {
    this.#offset = this.#bytes.writeUInt8(value, this.#room(1))
    return this
  }

  u16(value: number): this {
    this.#offset = this.#bytes.writeUInt16BE(value, this.#room(2))
    return this
  }

  u32(value: number): this {
    this.#offset = this.#bytes.writeUInt32BE(value, this.#room(4))
    return this
  }

  /** Writes a non-negative safe integer as 8 bytes. */
  u64(value: number): this {
    invariant(Number.isSafeInteger(value) && value >= 0, "a 64-bit number is within 0..2^53 − 1")
    const at = this.#room(8)
    this.#bytes.writeUInt32BE(Math.floor(value / 2 ** 32), at)
    this.#offset = this.#bytes.writeUInt32BE(value % 2 ** 32, at + 4)
    return this
  }

  u64BigInt(value: bigint): this {
    this.#offset = this.#bytes.writeBigUInt64BE(value, this.#room(8))
    return this
  }

  bytes(value: Uint8Array): this {
    const at = this.#room(value.length)
    this.#bytes.set(value, at)
    this.#offset = at + value.length
    return this
  }

  /** Writes 32 hex digits as 16 bytes. */
  hex128(value: string): this {
    return this.#hex(value, 16, "an identifier of 128 bits is 32 hex digits")
  }

  /** Writes 64 hex digits as 32 bytes. */
  hex256(value: string): this {
    return this.#hex(value, 32, "a 256-bit digest must have 64 hex digits")
  }

  #hex(value: string, size: number, message: string): this {
    const at = this.#room(size)
    const writtenBytes = this.#bytes.write(value, at, size, "hex")
    invariant(value.length === 2 * size && writtenBytes === size, message)
    this.#offset = at + size
    return this
  }

  /** Writes one byte per character. Use it only for text whose type guarantees ASCII. */
  ascii(value: string): this {
    const at = this.#room(value.length)
    this.#bytes.write(value, at, value.length, "latin1")
    this.#offset = at + value.length
    return this
  }

  /** Checks that every byte of the range has been written, and returns the whole buffer. */
  done(): Buffer {
    invariant(this.#offset === this.#end, "an encoder writes exactly the size it computed")
    return this.#bytes
  }

  #room(size: number): number {
    invariant(
      this.#offset + size <= this.#end,
      "an encoder writes no more than the size it computed"
    )
    return this.#offset
  }
}
