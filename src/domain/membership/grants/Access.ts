/**
 * The table of clients that may use the cluster, with the permissions of each (SPEC §21).
 *
 * The table is part of the replicated state. Each client has one *grant* in the table, and is identified by
 * its public key. Every request is checked against the table, so the removal of a grant takes effect at once.
 * No two grants have the same name or the same public key. Proof: `Access.test.ts`.
 */
import type { KeyId, Pin, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { type SeenKey, type UsedClusterKeys, withUse } from "./UsedClusterKeys.ts"

/** A role is encoded as its position in this list, so the order must not change. */
export const roles = ["metrics", "read", "write", "admin", "backup"] as const
export type Role = (typeof roles)[number]

/** For each role, the other roles whose permissions it includes. */
const included: Readonly<Record<Role, ReadonlyArray<Role>>> = {
  metrics: [],
  read: ["metrics"],
  write: ["metrics", "read"],
  admin: roles,
  backup: ["metrics"]
}

export const includes = (role: Role, needed: Role): boolean =>
  role === needed || included[role].includes(needed)

/** Whether a prefix can restrict a client with this role. */
export const usesKeys = (role: Role): boolean => role === "read" || role === "write"

export interface OtherPrefix {
  readonly prefix: Uint8Array
  /** If true, the client may not write these keys, whatever its role. */
  readonly isReadOnly: boolean
}

/** What a client may do. `Rights.ts` has the rules. */
export interface Rights {
  readonly role: Role
  /** The role applies to the keys with this prefix. An empty prefix allows all keys. */
  readonly prefix: Uint8Array
  /** The client's further prefixes, from `Level.severalPrefixes`. The list is never empty. */
  readonly otherPrefixes?: ReadonlyArray<OtherPrefix>
}

/** The client may read the changes under `prefix` from revision `since` on. */
export interface ReadablePast {
  readonly prefix: Uint8Array
  readonly since: Revision
}

export interface Grant extends Rights {
  /** The client's name, which matches `namePattern`. */
  readonly name: string
  /** Present after a change has hidden the past of some keys. It then covers every prefix of the client. */
  readonly past?: ReadonlyArray<ReadablePast>
  /** The pin (SHA-256 hash) of the client's public key. */
  readonly pin: Pin
  /**
   * The cluster keys with which this client verifies the cluster. The field is absent until the first such
   * key is recorded. A cluster below `Level.fingerprintTracking` does not record these keys.
   */
  readonly seen?: UsedClusterKeys
}

export type Access = ReadonlyMap<string, Grant>

export const none: Access = new Map()

export type GrantCommand =
  | { readonly _tag: "GrantAccess"; readonly grant: Grant }
  | { readonly _tag: "RevokeAccess"; readonly name: string }

/** Replaces a client's role and prefixes. */
export interface ChangeAccess {
  readonly _tag: "ChangeAccess"
  readonly name: string
  readonly rights: Rights
  /** If true, the client cannot read the earlier changes of the keys that it gains. */
  readonly hidesPast: boolean
}

/**
 * A command that records which cluster key a client verified when it connected. `keyId` identifies the
 * storage DEK from which that cluster key is derived.
 */
export interface ClusterKeySeen extends SeenKey {
  readonly _tag: "ClusterKeySeen"
  /** The pin (SHA-256 hash) of the client's public key. */
  readonly pin: Pin
}

/** Turns access control off, so a node serves the accounts that it trusts. Allowed only without grants. */
export interface OpenAccess {
  readonly _tag: "OpenAccess"
}

/**
 * A command that changes access. `RenewClusterKey` derives a new cluster key from another storage DEK.
 * Clients use the cluster key to verify the cluster.
 */
export type AccessCommand =
  | GrantCommand
  | ChangeAccess
  | ClusterKeySeen
  | OpenAccess
  | { readonly _tag: "RenewClusterKey"; readonly keyId: KeyId }

/**
 * The result of an access command:
 * - `AlreadySo`: nothing changed.
 * - `NameTaken`: another grant has the same name or the same public key.
 * - `NameUnknown`: no client has the name.
 * - `TooMany`: the table is full.
 * - `TooLarge`: the prefixes of all clients would be too long.
 * - `KeyUnknown`: the storage DEK does not exist.
 * - `Refused`: the cluster's level is too low, or `OpenAccess` found that a client still has access.
 */
export type AccessOutcome = {
  readonly _tag:
    | "Applied"
    | "AlreadySo"
    | "NameTaken"
    | "NameUnknown"
    | "TooMany"
    | "TooLarge"
    | "KeyUnknown"
    | "Refused"
  /** The rights that a successful `ChangeAccess` has found. */
  readonly before?: Rights
}

/** Returns only the fields of `Rights`. */
export const rightsOf = ({ otherPrefixes, prefix, role }: Rights): Rights => ({
  role,
  prefix,
  ...(otherPrefixes && { otherPrefixes })
})

const textOf = ({ otherPrefixes = [], prefix, role }: Rights): string =>
  [{ prefix, isReadOnly: false }, ...otherPrefixes]
    .map(({ isReadOnly, prefix }) => `${role} ${isReadOnly} ${Buffer.from(prefix).toString("hex")}`)
    .sort()
    .join()

/** The order of the prefixes does not matter. */
export const hasSameRights = (a: Rights, b: Rights): boolean => textOf(a) === textOf(b)

/** Returns true if both grants give the same access. The fields `seen` and `past` are ignored. */
export const equals = (a: Grant, b: Grant): boolean =>
  a.name === b.name && a.pin === b.pin && hasSameRights(a, b)

/** Whether the prefixes are within their total limit. Grants with one prefix always are. */
export function hasRoom(access: Access): boolean {
  let bytes = 0
  for (const { otherPrefixes = [] } of access.values())
    for (const { prefix } of otherPrefixes) bytes += prefix.length
  return bytes <= Limits.otherPrefixesBytesMax
}

export function apply(
  access: Access,
  command: GrantCommand
): { readonly access: Access; readonly outcome: AccessOutcome } {
  const unchanged = (_tag: AccessOutcome["_tag"]) => ({ access, outcome: { _tag } })
  const next = new Map(access)
  if (command._tag === "RevokeAccess") {
    if (!next.delete(command.name)) return unchanged("AlreadySo")
    return { access: next, outcome: { _tag: "Applied" } }
  }
  const { grant } = command
  const existing = access.get(grant.name)
  if (existing !== undefined) return unchanged(equals(existing, grant) ? "AlreadySo" : "NameTaken")
  if (grantOf(access, grant.pin) !== undefined) return unchanged("NameTaken")
  if (access.size >= Limits.grantsMax) return unchanged("TooMany")
  next.set(grant.name, grant)
  return hasRoom(next) ? { access: next, outcome: { _tag: "Applied" } } : unchanged("TooLarge")
}

/**
 * Updates a client's grant with the cluster key that the client has used. The parameter `current` is the id
 * of the DEK from which the current cluster key is derived.
 */
export function seen(
  access: Access,
  { day, keyId, pin }: Omit<ClusterKeySeen, "_tag">,
  current: KeyId
): { readonly access: Access; readonly outcome: AccessOutcome } {
  const grant = grantOf(access, pin)
  const seen = grant && withUse(grant.seen, { keyId, day }, current)
  if (grant === undefined || seen === grant.seen) return { access, outcome: { _tag: "AlreadySo" } }
  const next = new Map(access).set(grant.name, { ...grant, ...(seen && { seen }) })
  return { access: next, outcome: { _tag: "Applied" } }
}

/**
 * Returns the grant with this pin. This function runs for every request, so it does not copy the grants. It
 * scans at most `Limits.grantsMax` of them.
 */
export function grantOf(access: Access, pin: Pin): Grant | undefined {
  for (const grant of access.values()) if (grant.pin === pin) return grant
  return undefined
}
