/**
 * The decoder's current input, in a file that two processes hold open. The fuzzing process writes it, and the
 * supervisor can still read it after that process hangs or dies.
 */
import { mkdtempSync, openSync, readSync, rmSync, writeSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"

export interface CurrentInput {
  /** The number of inputs so far, including this one. It is 0 before the first. */
  readonly count: number
  readonly number: number
  /** The first bytes of the input. */
  readonly bytes: Uint8Array
}

/** The descriptor under which the fuzzing process inherits the file. */
export const inherited = 3

const headBytes = 12
const bytesMax = 1024

/** Opens an unlinked file, which no other process can open by name and which vanishes when it is closed. */
export function open(): number {
  const directory = mkdtempSync(join(tmpdir(), "sealog-fuzz-"))
  try {
    return openSync(join(directory, "input"), "w+")
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Returns a function that overwrites the file with each new input. */
export function writer(descriptor: number): (number: number, bytes: Uint8Array) => void {
  const record = Buffer.alloc(headBytes + bytesMax)
  let count = 0
  return (number, bytes) => {
    const length = Math.min(bytes.length, bytesMax)
    count += 1
    record.writeUInt32BE(count, 0)
    record.writeUInt32BE(number, 4)
    record.writeUInt32BE(length, 8)
    record.set(bytes.subarray(0, length), headBytes)
    writeSync(descriptor, record, 0, headBytes + length, 0)
  }
}

/** The result is consistent only while no process is writing. */
export function read(descriptor: number): CurrentInput {
  const record = Buffer.alloc(headBytes + bytesMax)
  readSync(descriptor, record, 0, record.length, 0)
  const length = record.readUInt32BE(8)
  return {
    count: record.readUInt32BE(0),
    number: record.readUInt32BE(4),
    bytes: record.subarray(headBytes, headBytes + length)
  }
}
