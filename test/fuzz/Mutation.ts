/** Mutates inputs: mostly small edits to valid inputs, and length fields set to extreme values. */
import type { SeededNumbers } from "../support/SeededNumbers.ts"

/** Longer inputs are truncated. A length field can still claim far more bytes than are present. */
export const inputBytesMax = 16 * 1024

type Mutate = (bytes: Buffer, random: SeededNumbers, other: Uint8Array) => Buffer

/** Applies one or more random mutations. `other` is a second input, used for splices. */
export function mutated(bytes: Uint8Array, random: SeededNumbers, other: Uint8Array): Buffer {
  let result: Buffer = Buffer.from(bytes)
  do {
    result = mutations[random.below(mutations.length)]!(result, random, other)
  } while (random.below(3) === 0)
  return result.length > inputBytesMax ? result.subarray(0, inputBytesMax) : result
}

/** Picks a random range, which may be empty. */
function rangeOf(bytes: Buffer, random: SeededNumbers): readonly [from: number, until: number] {
  const from = random.below(bytes.length + 1)
  const longest = random.below(4) === 0 ? bytes.length : 24
  return [from, Math.min(bytes.length, from + random.below(longest + 1))]
}

const flipBit: Mutate = (bytes, random) => {
  if (bytes.length > 0) bytes[random.below(bytes.length)]! ^= 1 << random.below(8)
  return bytes
}

const setByte: Mutate = (bytes, random) => {
  if (bytes.length === 0) return bytes
  const randomByte = random.below(256)
  bytes[random.below(bytes.length)] = [0, 1, 2, 0x7f, 0x80, 0xff, randomByte, randomByte][
    random.below(8)
  ]!
  return bytes
}

const cut: Mutate = (bytes, random) => bytes.subarray(0, random.below(bytes.length + 1))

const remove: Mutate = (bytes, random) => {
  const [from, until] = rangeOf(bytes, random)
  return Buffer.concat([bytes.subarray(0, from), bytes.subarray(until)])
}

const insert: Mutate = (bytes, random) => {
  const at = random.below(bytes.length + 1)
  const insertion = Buffer.alloc(1 + random.below(20), random.below(256))
  if (random.below(2) === 0)
    for (let i = 0; i < insertion.length; i++) insertion[i] = random.below(256)
  return Buffer.concat([bytes.subarray(0, at), insertion, bytes.subarray(at)])
}

const repeat: Mutate = (bytes, random) => {
  const [from, until] = rangeOf(bytes, random)
  const part = bytes.subarray(from, until)
  return Buffer.concat([bytes.subarray(0, until), part, bytes.subarray(until)])
}

/** Swaps two adjacent ranges. */
const reorder: Mutate = (bytes, random) => {
  const [from, until] = rangeOf(bytes, random)
  const end = Math.min(bytes.length, until + random.below(25))
  return Buffer.concat([
    bytes.subarray(0, from),
    bytes.subarray(until, end),
    bytes.subarray(from, until),
    bytes.subarray(end)
  ])
}

const splice: Mutate = (bytes, random, other) => {
  const source = Buffer.from(other)
  const [from, until] = rangeOf(source, random)
  const [at, resumeAt] = rangeOf(bytes, random)
  return Buffer.concat([
    bytes.subarray(0, at),
    source.subarray(from, until),
    bytes.subarray(resumeAt)
  ])
}

const extremes = [
  0n,
  1n,
  2n,
  0x7fn,
  0x80n,
  0xffn,
  0x100n,
  0x7fffn,
  0xffffn,
  0x7fff_ffffn,
  0x8000_0000n,
  0xffff_ffffn,
  2n ** 48n - 1n,
  2n ** 48n,
  2n ** 53n - 1n,
  2n ** 53n,
  2n ** 63n,
  2n ** 64n - 1n
]

/** Writes a big-endian number at a random offset: an extreme, or about the number of bytes that follow. */
const setNumber: Mutate = (bytes, random) => {
  const width = [1, 2, 4, 8][random.below(4)]!
  if (bytes.length < width) return bytes
  const at = random.below(bytes.length - width + 1)
  const remainingBytes = BigInt(Math.max(0, bytes.length - at - width + random.below(3) - 1))
  const value = random.below(3) === 0 ? remainingBytes : extremes[random.below(extremes.length)]!
  const wide = Buffer.alloc(8)
  wide.writeBigUInt64BE(value)
  wide.copy(bytes, at, 8 - width)
  return bytes
}

const mutations: ReadonlyArray<Mutate> = [
  flipBit,
  flipBit,
  setByte,
  setByte,
  setNumber,
  setNumber,
  cut,
  remove,
  insert,
  repeat,
  reorder,
  splice
]
