/**
 * All session ids and lease ids of one client share a prefix (SPEC §21). The prefix lets a node find and
 * count a client's ids, and keeps other clients from using those ids.
 *
 * Proof: `test/domain/membership/access/AccessPolicy.test.ts`.
 */
import { createHash } from "node:crypto"
import type { Incarnation, Pin } from "../../Ids.ts"

/** The length of the prefix. A whole id has 32 hex digits. */
const ownerDigits = 16

const digits = (...parts: ReadonlyArray<string>): string =>
  createHash("sha256").update(parts.join("/")).digest("hex").slice(0, ownerDigits)

/** Returns the prefix that all session ids and lease ids of this client share. */
export const of = (pin: Pin): string => digits("sealog/owner", pin)

/** Returns the prefix of the leases under which the program that embeds this directory holds its locks. */
export const ofDirectory = (incarnation: Incarnation): string =>
  digits("sealog/directory", incarnation)

/** Maps an id that the client chose to the id that the cluster uses. The mapping is deterministic. */
export const idOf = (pin: Pin, kind: string, id: string): string =>
  `${of(pin)}${digits(kind, pin, id)}`

/** Returns the part of a session id or lease id that identifies its client. */
export const ownerIn = (id: string): string => id.slice(0, ownerDigits)

/** Selects up to `limit` ids in `(after, through]`. */
export interface IdPage<Id extends string> {
  readonly after: Id | undefined
  readonly through?: Id | undefined
  readonly limit: number
}

/** Selects this client's ids, so that a scan reads no row of another client. */
export const idsOf = <Id extends string>(owner: string, limit: number): IdPage<Id> => ({
  after: owner.padEnd(2 * ownerDigits, "0") as Id,
  through: owner.padEnd(2 * ownerDigits, "f") as Id,
  limit
})
