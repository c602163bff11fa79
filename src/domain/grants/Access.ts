/**
 * Who may use the cluster from elsewhere, and for what (SPEC §21).
 *
 * A part of the replicated state. A client is known by its key; what it may do is looked up for each
 * request, so that a row that is gone counts at once. What must never happen: two rows of one name or one
 * key. Proof: `Access.test.ts`.
 */
import type { KeyId, Pin } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import { type SeenKey, type SeenKeys, withUse } from "./SeenKeys.ts"

/** In the order of their bytes. */
export const roles = ["metrics", "read", "write", "admin", "backup"] as const
export type Role = (typeof roles)[number]

/** What each may do beside its own. */
const included: Readonly<Record<Role, ReadonlyArray<Role>>> = {
  metrics: [],
  read: ["metrics"],
  write: ["metrics", "read"],
  admin: roles,
  backup: ["metrics"]
}

export const includes = (role: Role, needed: Role): boolean =>
  role === needed || included[role].includes(needed)

export interface Grant {
  /** As `namePattern` has it. */
  readonly name: string
  readonly role: Role
  /** Of the keys of the store that it may read or write; empty: of all. */
  readonly prefix: Uint8Array
  /** Of its key. */
  readonly pin: Pin
  /** By which keys it knows the cluster. Absent until it is known, and below the level that records it. */
  readonly seen?: SeenKeys
}

export type Access = ReadonlyMap<string, Grant>

export const none: Access = new Map()

export type GrantCommand =
  | { readonly _tag: "GrantAccess"; readonly grant: Grant }
  | { readonly _tag: "RevokeAccess"; readonly name: string }

/** A client has connected, and knows the cluster by the key that is made of that storage DEK. */
export interface ClusterKeySeen extends SeenKey {
  readonly _tag: "ClusterKeySeen"
  /** Of the client. */
  readonly pin: Pin
}

/**
 * Ends access control in a cluster without grants: every local user of a node's machine may do everything.
 */
export interface OpenAccess {
  readonly _tag: "OpenAccess"
}

/** `RenewClusterKey` makes the key by which clients know the cluster of another storage DEK. */
export type AccessCommand =
  | GrantCommand
  | ClusterKeySeen
  | OpenAccess
  | { readonly _tag: "RenewClusterKey"; readonly keyId: KeyId }

/**
 * `AlreadySo`: nothing has changed. `NameTaken`: the name is another client's. `TooMany`: there is no room.
 * `KeyUnknown`: there is no such storage DEK. `Refused`: not every member of the cluster could read it, or a
 * client still has access.
 */
export type AccessOutcome = {
  readonly _tag: "Applied" | "AlreadySo" | "NameTaken" | "TooMany" | "KeyUnknown" | "Refused"
}

/** Is it the same access? How its client knows the cluster makes no difference. */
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
  const known = access.get(grant.name)
  if (known !== undefined) return unchanged(equals(known, grant) ? "AlreadySo" : "NameTaken")
  if (grantOf(access, grant.pin) !== undefined) return unchanged("NameTaken")
  if (access.size >= Limits.grantsMax) return unchanged("TooMany")
  return { access: next.set(grant.name, grant), outcome: { _tag: "Applied" } }
}

/** Records by which key a client knows the cluster; `current` is the present one. */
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

/** Asked for every request: of at most `Limits.grantsMax` rows, none is copied. */
export function grantOf(access: Access, pin: Pin): Grant | undefined {
  for (const grant of access.values()) if (grant.pin === pin) return grant
  return undefined
}
