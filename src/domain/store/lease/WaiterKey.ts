/**
 * Recognizes the keys of the waiters for a lock or an election (SPEC §23).
 *
 * Proof: `test/layers/library/locks/LocksAndRecords.test.ts`.
 */
import { asBuffer } from "../../base/bytes/ByteReader.ts"

/** A waiter's key is the lock's name, followed by a slash and 32 hexadecimal digits. */
export const suffixBytes = 33

/** Whether the key has the form of a waiter's key. A user's key can have that form too. */
export const hasForm = (key: Uint8Array): boolean =>
  /^\/[0-9a-f]{32}$/.test(asBuffer(key.subarray(-suffixBytes)).toString("latin1"))

/**
 * Begins a waiter's id. One random id in 2^48 begins so by chance, and 80 bits remain to tell waiters apart.
 * The waiters of 1.13.0 and earlier lack the mark, and take it for a part of a random id.
 */
const mark = "5ea10c4ba17e"

/** Returns a waiter's id, given 32 random hexadecimal digits. */
export const idOf = (randomId: string): string => mark + randomId.slice(mark.length)

const markedStart = Buffer.from(`/${mark}`)

/** Whether the key is certainly a waiter's. */
export const isMarked = (key: Uint8Array): boolean =>
  key.length >= suffixBytes &&
  markedStart.every((byte, at) => key[key.length - suffixBytes + at] === byte) &&
  hasForm(key)
