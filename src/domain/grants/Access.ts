/**
 * The table of clients that may use the cluster, with the permissions of each (SPEC §21).
 *
 * The table is part of the replicated state. Each client has one *grant* in the table, and is identified by
 * its public key. Every request is checked against the table, so the removal of a grant takes effect at once.
 * No two grants have the same name or the same public key. Proof: `Access.test.ts`.
 */
import type { KeyId, Pin } from "../Ids.ts"
import * as Limits from "../Limits.ts"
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

export interface Grant {
  /** The client's name, which matches `namePattern`. */
  readonly name: string
  readonly role: Role
  /** The client may read or write only keys with this prefix. An empty prefix allows all keys. */
  readonly prefix: Uint8Array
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
  | ClusterKeySeen
  | OpenAccess
  | { readonly _tag: "RenewClusterKey"; readonly keyId: KeyId }

/**
 * The result of an access command:
 * - `AlreadySo`: nothing changed.
 * - `NameTaken`: another grant has the same name or the same public key.
 * - `TooMany`: the table is full.
 * - `KeyUnknown`: the storage DEK does not exist.
 * - `Refused`: the cluster's level is too low, or `OpenAccess` found that a client still has access.
 */
export type AccessOutcome = {
  readonly _tag: "Applied" | "AlreadySo" | "NameTaken" | "TooMany" | "KeyUnknown" | "Refused"
}

/** Returns true if both grants give the same access. The field `seen` is ignored. */
export const equals = (a: Grant, b: Grant): boolean =>
  a.name === b.name &&
  a.role === b.role &&
  a.pin === b.pin &&
  Buffer.compare(a.prefix, b.prefix) === 0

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
  return { access: next.set(grant.name, grant), outcome: { _tag: "Applied" } }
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
