/**
 * Describes what a call asks for, and what it has changed, under the prefixes of the access log (SPEC §21).
 *
 * No result holds a value, or a name outside the prefixes. The table `Operations` says which operations touch
 * keys. Proof: `TouchedKeys.test.ts`, which fails for an operation that it does not list.
 */

import type { LeaseId, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Operations from "../../server/api/Operations.ts"
import type { KeyResult } from "../../store/kv/Result.ts"
import * as Span from "../../store/kv/Span.ts"
import type * as Txn from "../../store/kv/Txn.ts"

/** The logged prefixes. No prefix begins with another, so a key lies under at most one. */
export type Prefixes = ReadonlyArray<Buffer>

/** One key, or the part of a range under `prefix`. An operation that can reach any key has neither. */
export interface Requested {
  readonly request: string
  /** The place in a transaction: `compare`, or a branch and an operation, such as `else.delete`. */
  readonly step?: string | undefined
  readonly key?: string | undefined
  readonly prefix?: string | undefined
  readonly from?: string | undefined
  readonly until?: string | undefined
  readonly lease?: LeaseId | undefined
}

export interface Changed {
  readonly effect: "written" | "deleted"
  readonly key: string
  readonly revision: Revision
}

/** The fields that the answer to a write can have, alone or in a frame. */
export interface Answer {
  readonly revision?: Revision
  readonly deleted?: boolean
  readonly succeeded?: boolean
  readonly results?: ReadonlyArray<KeyResult>
}

interface Payload extends Partial<Omit<Txn.Txn, "_tag">> {
  readonly key?: Uint8Array
  readonly value?: Uint8Array
  readonly lease?: LeaseId | undefined
  readonly leaseId?: LeaseId
}

export const prefixesOf = (texts: ReadonlyArray<string>): Prefixes =>
  [...new Set(texts)]
    .filter((text) => !texts.some((other) => other !== text && text.startsWith(other)))
    .map((text) => Buffer.from(text))

/** Lists what the call asks for. For a transaction, that is every compare and both branches. */
export function requestedBy(
  prefixes: Prefixes,
  request: string,
  payload: unknown
): ReadonlyArray<Requested> {
  const operation = Operations.find(request)
  const { compares, key, lease, leaseId, onFailure, onSuccess } = (payload ?? {}) as Payload
  if (operation?.canReachAnyKey) return [{ request, lease: leaseId }]
  if (operation?.keys === undefined) return []
  if (compares !== undefined) {
    // The handler refuses a longer list.
    const ofSteps = (place: string, steps: ReadonlyArray<Txn.Compare | Txn.AnyOperation> = []) =>
      steps
        .slice(0, Limits.transactionOperationsMax)
        .filter((step) => isLogged(prefixes, step.key))
        .map((step) => ({
          request,
          step: place === "compare" ? place : `${place}.${verbOf(step)}`,
          key: textOf(step.key),
          lease: (step as Payload).lease
        }))
    return [
      ...ofSteps("compare", compares),
      ...ofSteps("then", onSuccess),
      ...ofSteps("else", onFailure)
    ]
  }
  if (key !== undefined)
    return isLogged(prefixes, key) ? [{ request, key: textOf(key), lease }] : []
  return operation
    .keys(payload as never)
    .flatMap((span) => prefixes.flatMap((prefix) => clip(span, prefix)))
    .map((bounds) => ({ request, ...bounds }))
}

/** Lists the keys that an answered call has written or deleted. A delete that found no key changes none. */
export function changedBy(
  prefixes: Prefixes,
  payload: unknown,
  answer: Answer
): ReadonlyArray<Changed> {
  const call = payload as Payload
  const steps = (answer.succeeded ? call.onSuccess : call.onFailure) ?? [call]
  return steps.flatMap(({ key, value }: Payload, at): ReadonlyArray<Changed> => {
    const result = call.compares === undefined ? answer : answer.results?.[at]
    const { deleted, revision } = (result ?? {}) as Answer
    if (key === undefined || revision === undefined || !isLogged(prefixes, key)) return []
    const isChange = deleted ?? value !== undefined
    return isChange ? [{ effect: deleted ? "deleted" : "written", key: textOf(key), revision }] : []
  })
}

const verbOf = ({ _tag }: { readonly _tag: string }): string =>
  _tag === "ExpiringPut" ? "put" : _tag.toLowerCase()

const isUnder = (prefix: Buffer, key: Uint8Array): boolean =>
  key.length >= prefix.length && prefix.compare(key, 0, prefix.length) === 0

const isLogged = (prefixes: Prefixes, key: Uint8Array): boolean =>
  prefixes.some((prefix) => isUnder(prefix, key))

/** Returns the part of the span under the prefix, if there is one. A bound outside the prefix is omitted. */
function clip(span: Span.Span, prefix: Buffer): ReadonlyArray<Omit<Requested, "request">> {
  if (span._tag === "Prefix" && isUnder(prefix, span.prefix))
    return [{ prefix: textOf(span.prefix) }]
  const { from, until } = Span.boundsOf(span, undefined)
  const isAbove = prefix.compare(from) < 0 && !isUnder(prefix, from)
  const isBelowOrEmpty =
    until !== undefined && (prefix.compare(until) >= 0 || Buffer.compare(from, until) >= 0)
  if (isAbove || isBelowOrEmpty) return []
  const inside = (bound: Uint8Array | undefined) =>
    bound !== undefined && bound.length > 0 && isUnder(prefix, bound) ? textOf(bound) : undefined
  return [{ prefix: textOf(prefix), from: inside(from), until: inside(until) }]
}

/**
 * Percent-encodes a name. The handler has yet to refuse a name that is too long. Such a name keeps one byte
 * more than a key can have, so that it cannot pass for a key.
 */
const textOf = (name: Uint8Array): string =>
  Buffer.from(name.buffer, name.byteOffset, Math.min(name.length, Limits.keyBytesMax + 1))
    .toString("latin1")
    .replace(/[^\w/.:@+-]/g, escapeByte)

const escapeByte = (byte: string): string =>
  `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`
