/**
 * The ids of sessions and leases that belong to a client begin alike (SPEC §21), so that they can be found
 * and counted, and no other client can use them.
 *
 * Proof: `test/domain/access/Judgement.test.ts`.
 */
import { createHash } from "node:crypto"
import type { Pin } from "../Ids.ts"

/** Of the 32 digits of an id. */
const ownerDigits = 16

const digits = (...parts: ReadonlyArray<string>): string =>
  createHash("sha256").update(parts.join("/")).digest("hex").slice(0, ownerDigits)

/** The first digits of all ids that belong to this client. */
export const of = (pin: Pin): string => digits("sealog/owner", pin)

/** The id of what this client calls `id`: the same each time. */
export const idOf = (pin: Pin, kind: string, id: string): string =>
  `${of(pin)}${digits(kind, pin, id)}`

/** The first digits of an id, whoever owns it. */
export const ownerIn = (id: string): string => id.slice(0, ownerDigits)

/** Sorts before all ids of this owner, and is no id of any. */
export const before = (owner: string): string => owner.padEnd(2 * ownerDigits, "0")
