/**
 * Decides whether a caller may make a request (SPEC §21). `Operations` lists what each request needs.
 *
 * A client that is limited to key prefixes can never read, compare or write other keys. A client with an
 * access file never gets the rights of a local user. Proof: `AccessPolicy.test.ts`, `RightsModel.test.ts`.
 */

import type { LeaseId } from "../../Ids.ts"
import * as Operations from "../../server/api/Operations.ts"
import * as Txn from "../../store/kv/Txn.ts"
import { type Access, type Grant, grantOf, includes } from "../grants/Access.ts"
import { AccessDenied } from "../grants/Errors.ts"
import * as Rights from "../grants/Rights.ts"
import type { Caller } from "./Caller.ts"
import * as OwnedLease from "./OwnedLease.ts"

export type { Caller }

interface Transaction {
  readonly compares: ReadonlyArray<Txn.Compare>
  readonly onSuccess: ReadonlyArray<Txn.Operation>
  readonly onFailure: ReadonlyArray<Txn.Operation>
}

/**
 * Returns true if the request only reads keys and is not a watch. If the client loses access while such a
 * request runs, the node only has to withhold the result, because the request changes nothing.
 */
export const isRead = (tag: string, payload: unknown): boolean =>
  (Operations.roleOf(tag) === "read" && Operations.find(tag)?.repeat === "always") ||
  ((tag === "KvTxn" || tag === "KvTxnExpiring") &&
    Txn.isReadOnly({ _tag: "Txn", ...(payload as Transaction) }))

/** Returns the caller as whom a connection is served. A closed cluster serves no anonymous local user. */
export const callerOf = (identity: Caller, isClosed: () => boolean): Caller =>
  (identity._tag === "Anybody" || identity._tag === "Stranger") && isClosed()
    ? { _tag: "Stranger" }
    : identity

/** Returns the name under which the caller appears in the node's diagnostic log. */
export const nameOf = (access: Access, caller: Caller): string => {
  if (caller._tag === "Operator") return "the operator of a node"
  if (caller._tag !== "Client") return "a local user on a node's machine"
  return grantOf(access, caller.pin)?.name ?? `key ${caller.pin}`
}

/** Returns why this caller's request is denied, or `undefined` if it is allowed. */
export function refusalOf(
  access: Access,
  caller: Caller,
  tag: string,
  payload: unknown
): AccessDenied | undefined {
  return judgeOf(access, caller)(tag, payload)
}

/** Returns why the request with this tag and payload is denied, or `undefined` if it is allowed. */
export type Judge = (tag: string, payload: unknown) => AccessDenied | undefined

/**
 * Returns a function that checks this caller's requests against `access`. The caller's grant is looked up
 * only once, not for each request.
 */
export function judgeOf(access: Access, caller: Caller): Judge {
  if (caller._tag === "Operator") return () => undefined
  const judge = judgeOfOthers(access, caller)
  return (tag, payload) =>
    Operations.roleOf(tag) === "operator"
      ? new AccessDenied({ reason: "operator" })
      : judge(tag, payload)
}

function judgeOfOthers(access: Access, caller: Exclude<Caller, { _tag: "Operator" }>): Judge {
  if (caller._tag !== "Client") {
    const isOpen = caller._tag === "Anybody" && access.size === 0
    // Once a grant exists, every account needs an access file.
    const missing = caller._tag === "Stranger" && access.size === 0 ? caller.account : undefined
    const refusal = isOpen
      ? undefined
      : new AccessDenied({ reason: "notProven", ...(missing && { missing }) })
    return () => refusal
  }
  const grant = grantOf(access, caller.pin)
  if (grant === undefined) {
    const refusal = new AccessDenied({ reason: "unknown" })
    return () => refusal
  }
  return (tag, payload) => {
    const isOwn =
      grant.role === "admin" || leasesIn(payload).every((lease) => OwnedLease.isOf(caller, lease))
    return isOwn
      ? grantRefusalOf(grant, tag, payload)
      : new AccessDenied({ reason: "lease", name: grant.name })
  }
}

/**
 * Returns the leases used by a request, so that the owner of each lease can be checked. Returns an empty list
 * for a `LeaseGrant`, because the requested lease does not exist yet.
 */
function leasesIn(payload: unknown): ReadonlyArray<LeaseId> {
  const { lease, leaseId, onFailure, onSuccess, ttlMillis } = (payload ?? {}) as Partial<
    Transaction & {
      readonly lease: LeaseId
      readonly leaseId: LeaseId
      readonly ttlMillis: number
    }
  >
  if (ttlMillis !== undefined) return []
  const namedLease = lease ?? leaseId
  if (onSuccess === undefined) return namedLease === undefined ? [] : [namedLease]
  return [...onSuccess, ...(onFailure ?? [])].flatMap((operation) =>
    operation._tag === "Put" && operation.lease !== undefined ? [operation.lease] : []
  )
}

/** Returns true if the request bundles several calls (a `KvFrame`). Each call is authorized separately. */
export const isFrame = (tag: string): boolean => Operations.roleOf(tag) === "call"

/** Returns the RPC tag under which one write in a `KvFrame` is authorized, such as `KvPut` for a put. */
export const tagOf = ({ _tag }: { readonly _tag: "Put" | "Delete" | "Txn" }): string => `Kv${_tag}`

function grantRefusalOf(grant: Grant, tag: string, payload: unknown): AccessDenied | undefined {
  const { name, otherPrefixes, prefix, role } = grant
  const missing = Operations.clientRoleOf(tag)
  if (!includes(role, missing)) return new AccessDenied({ reason: "role", name, missing })
  const operation = Operations.find(tag)
  const spans = operation?.keys?.(payload as never) ?? []
  const mayRead = spans.every((span) => Rights.covers(grant, span, "read"))
  // Only a further prefix can be read-only.
  if (mayRead && (otherPrefixes === undefined || missing === "read")) return undefined
  const written = operation?.writtenKeys?.(payload as never) ?? spans
  if (mayRead && written.every((span) => Rights.covers(grant, span, "write"))) return undefined
  return new AccessDenied({
    reason: "prefix",
    name,
    missing: Buffer.from(prefix).toString(),
    ...(otherPrefixes && { otherPrefixCount: otherPrefixes.length, isReadOnly: mayRead })
  })
}
