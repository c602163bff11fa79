/**
 * Recognizes the keys of the waiters for a lock or an election (SPEC §23).
 *
 * Proof: `test/layers/locks/LocksAndRecords.test.ts`.
 */
import { asBuffer } from "../bytes/ByteReader.ts"

/** A waiter's key is the lock's name, followed by a slash and 32 hexadecimal digits. */
export const suffixBytes = 33

/** Whether the key has the form of a waiter's key. A user's key can have that form too. */
export const hasForm = (key: Uint8Array): boolean =>
  /^\/[0-9a-f]{32}$/.test(asBuffer(key.subarray(-suffixBytes)).toString("latin1"))
