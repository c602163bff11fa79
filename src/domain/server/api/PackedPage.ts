/**
 * Sends the entries of a range's page as one byte string, in the encoding of `kv/Result` (SPEC §9). That
 * costs both sides less than a schema for each entry. Proof: `PackedPage.test.ts`.
 */

import * as Result from "effect/Result"
import * as Limits from "../../Limits.ts"
import * as KvResult from "../../store/kv/Result.ts"
import type { SuccessOf } from "./Operations.ts"

type Page = SuccessOf<"KvRange">

/** Leaves a page as it is if the encoding has no place for its lifetimes, or for a state machine's value. */
export function pack(page: Page, withExpiry = false): Page {
  const { entries, revision } = page
  const noLease = withExpiry ? null : undefined
  if (entries.some(({ expiresAt, lease }) => lease !== noLease || expiresAt !== undefined))
    return page
  if (entries.some(({ value }) => value.length > Limits.valueBytesMax)) return page
  const packed = KvResult.encode({ _tag: "Entries", revision, isComplete: true, entries })
  return { ...page, entries: [], packed }
}

/** Accepts both forms of a page, and returns `undefined` for malformed bytes. It copies nothing. */
export function unpack({ packed, ...page }: Page, withExpiry = false): Page | undefined {
  if (packed === undefined) return page
  const result = Result.getOrUndefined(KvResult.decode(packed))
  if (result?._tag !== "Entries") return undefined
  const entries = withExpiry
    ? result.entries.map((entry) => ({ ...entry, lease: null }))
    : result.entries
  return { ...page, entries }
}
