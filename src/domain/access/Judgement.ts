/**
 * May this caller do that (SPEC §21)? `Operations` says what each request needs.
 *
 * What must never happen: a key outside of its prefix read, compared or written by a client; a request of a
 * client taken for one of this machine. Proof: `Judgement.test.ts`.
 */

import * as Operations from "../api/Operations.ts"
import { type Access, type Grant, grantOf, includes } from "../grants/Access.ts"
import { AccessDenied } from "../grants/Errors.ts"
import type { LeaseId } from "../Ids.ts"
import * as Span from "../kv/Span.ts"
import * as Txn from "../kv/Txn.ts"
import type { Caller } from "./Caller.ts"
import * as OwnedLease from "./OwnedLease.ts"

export type { Caller }

interface Transaction {
  readonly compares: ReadonlyArray<Txn.Compare>
  readonly onSuccess: ReadonlyArray<Txn.Operation>
  readonly onFailure: ReadonlyArray<Txn.Operation>
}

/** Does it only read keys, once? Then it can be refused after it was done. */
export const isRead = (tag: string, payload: unknown): boolean =>
  (Operations.roleOf(tag) === "read" && Operations.find(tag)?.repeat === "always") ||
  (tag === "KvTxn" && Txn.isReadOnly({ _tag: "Txn", ...(payload as Transaction) }))

/** For the log. */
export const nameOf = (access: Access, caller: Caller): string => {
  if (caller._tag === "Operator") return "the operator of a node"
  if (caller._tag !== "Client") return "somebody on the machine of a node"
  return grantOf(access, caller.pin)?.name ?? `key ${caller.pin}`
}

/** Does the prefix cover all keys of the span? */
function covers(prefix: Uint8Array, span: Span.Span): boolean {
  const own = Span.boundsOf({ _tag: "Prefix", prefix }, undefined)
  const asked = Span.boundsOf(span, undefined)
  const isFromWithin = Buffer.compare(asked.from, own.from) >= 0
  if (own.until === undefined) return isFromWithin
  return isFromWithin && asked.until !== undefined && Buffer.compare(asked.until, own.until) <= 0
}

/** `undefined` if it may. `tag` and `payload` are those of the request. */
export function refusalOf(
  access: Access,
  caller: Caller,
  tag: string,
  payload: unknown
): AccessDenied | undefined {
  return judgeOf(access, caller)(tag, payload)
}

/** Why a request is not allowed, by its tag and its payload; `undefined` if it is. */
export type Judge = (tag: string, payload: unknown) => AccessDenied | undefined

/** For many requests of one caller at one moment. */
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
    const refusal = isOpen ? undefined : new AccessDenied({ reason: "notProven" })
    return () => refusal
  }
  const grant = grantOf(access, caller.pin)
  if (grant === undefined) {
    const unknown = new AccessDenied({ reason: "unknown" })
    return () => unknown
  }
  return (tag, payload) => {
    const isOwn =
      grant.role === "admin" || leasesIn(payload).every((lease) => OwnedLease.isOf(caller, lease))
    return isOwn
      ? grantRefusalOf(grant, tag, payload)
      : new AccessDenied({ reason: "lease", name: grant.name })
  }
}

/** Those that a request names. One that is to be granted is not there yet. */
function leasesIn(payload: unknown): ReadonlyArray<LeaseId> {
  const { lease, leaseId, onFailure, onSuccess, ttlMillis } = (payload ?? {}) as Partial<
    Transaction & {
      readonly lease: LeaseId
      readonly leaseId: LeaseId
      readonly ttlMillis: number
    }
  >
  if (ttlMillis !== undefined) return []
  const named = lease ?? leaseId
  if (onSuccess === undefined) return named === undefined ? [] : [named]
  return [...onSuccess, ...(onFailure ?? [])].flatMap((operation) =>
    operation._tag === "Put" && operation.lease !== undefined ? [operation.lease] : []
  )
}

/** Each call in a frame is judged for itself, as it would be alone. */
export const isFrame = (tag: string): boolean => Operations.roleOf(tag) === "call"

/** How a write in a frame would be asked for alone. */
export const tagOf = ({ _tag }: { readonly _tag: "Put" | "Delete" | "Txn" }): string => `Kv${_tag}`

function grantRefusalOf(grant: Grant, tag: string, payload: unknown): AccessDenied | undefined {
  const { name, prefix, role } = grant
  const missing = Operations.clientRoleOf(tag)
  if (!includes(role, missing)) return new AccessDenied({ reason: "role", name, missing })
  const spans = Operations.find(tag)?.keys?.(payload as never) ?? []
  return spans.every((span) => covers(prefix, span))
    ? undefined
    : new AccessDenied({ reason: "prefix", name, missing: Buffer.from(prefix).toString() })
}
