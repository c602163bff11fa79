/**
 * The keys that a client may read and write, and the change of those rights (SPEC §21, §22).
 *
 * A span must lie within one prefix. A change never shortens the past of a key that the client keeps, up to
 * the limit of `Limits.grantPrefixesMax` inner prefixes.
 * Proof: `test/domain/membership/access/RightsModel.test.ts`, `test/layers/procedures/ChangeAccess.test.ts`.
 */
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Span from "../../store/kv/Span.ts"
import * as Access from "./Access.ts"

/** The prefixes that a caller names. */
export interface Wish {
  readonly role: Access.Role
  /** The keys that the role applies to. If both lists are empty, that is every key. */
  readonly prefixes: ReadonlyArray<Uint8Array>
  readonly readPrefixes: ReadonlyArray<Uint8Array>
}

export type WishProblem =
  | "keysUseless"
  | "nothingToWrite"
  | "readPrefixWritable"
  | "tooManyPrefixes"

/** Returns the rights without the prefixes that add nothing, or the reason why the wish is unclear. */
export function of({ prefixes, readPrefixes, role }: Wish): Access.Rights | WishProblem {
  if (prefixes.length + readPrefixes.length > Limits.grantPrefixesMax) return "tooManyPrefixes"
  if (readPrefixes.length > 0 && !Access.usesKeys(role)) return "keysUseless"
  const readOnly = role === "write" ? outermost(readPrefixes) : []
  if (readOnly.length > 0 && prefixes.length === 0) return "nothingToWrite"
  // Such a prefix looks like an exception, but rights only add up.
  const isWritable = (inner: Uint8Array) => prefixes.some((outer) => Span.startsWith(inner, outer))
  if (role === "write" && readPrefixes.some(isWritable)) return "readPrefixWritable"
  const [prefix = new Uint8Array(), ...others] = outermost(
    role === "write" ? prefixes : [...prefixes, ...readPrefixes]
  )
  const otherPrefixes = [
    ...others.map((prefix) => ({ prefix, isReadOnly: false })),
    ...readOnly.map((prefix) => ({ prefix, isReadOnly: true }))
  ]
  return { role, prefix, ...(otherPrefixes.length > 0 && { otherPrefixes }) }
}

/** Drops each prefix that repeats an earlier one, or that begins with a shorter one. */
const outermost = (prefixes: ReadonlyArray<Uint8Array>): ReadonlyArray<Uint8Array> =>
  prefixes.filter(
    (inner, at) =>
      !prefixes.some(
        (outer, place) =>
          (outer.length < inner.length || place < at) && Span.startsWith(inner, outer)
      )
  )

const isWithin = (prefix: Uint8Array, span: Span.Span): boolean =>
  Span.contains({ _tag: "Prefix", prefix }, span)

/** Whether one prefix allows this use of the whole span. The caller checks the role. */
export const covers = (rights: Access.Rights, span: Span.Span, use: "read" | "write"): boolean =>
  isWithin(rights.prefix, span) ||
  (rights.otherPrefixes?.some(
    ({ isReadOnly, prefix }) => (use === "read" || !isReadOnly) && isWithin(prefix, span)
  ) ??
    false)

/** Lists every prefix that the client may read. A role that reads no keys has none. */
export const prefixesOf = ({
  otherPrefixes = [],
  prefix,
  role
}: Access.Rights): ReadonlyArray<{ readonly prefix: Uint8Array; readonly mayWrite: boolean }> =>
  Access.includes(role, "read")
    ? [{ prefix, isReadOnly: false }, ...otherPrefixes].map(({ isReadOnly, prefix }) => ({
        prefix,
        mayWrite: !isReadOnly && Access.includes(role, "write")
      }))
    : []

/** Returns the first revision whose changes in the span the client may read, if it may read the span. */
export const pastOf = ({ past }: Pick<Access.Grant, "past">, span: Span.Span): number =>
  past === undefined
    ? 0
    : Math.min(...past.filter(({ prefix }) => isWithin(prefix, span)).map(({ since }) => since))

/** Replaces a client's rights. `next` is the revision of the first write after the change. */
export function change(
  access: Access.Access,
  { hidesPast, name, rights }: Access.ChangeAccess,
  next: Revision
): { readonly access: Access.Access; readonly outcome: Access.AccessOutcome } {
  const before = access.get(name)
  if (before === undefined) return { access, outcome: { _tag: "NameUnknown" } }
  if (Access.hasSameRights(before, rights))
    return { access, outcome: { _tag: "AlreadySo", before } }
  const { pin, seen } = before
  const past = hidesPast ? pastAfter(before, rights, next) : undefined
  const after = {
    ...Access.rightsOf(rights),
    name,
    pin,
    ...(seen && { seen }),
    ...(past && { past })
  }
  const changed = new Map(access).set(name, after)
  return Access.hasRoom(changed)
    ? { access: changed, outcome: { _tag: "Applied", before } }
    : { access, outcome: { _tag: "TooLarge" } }
}

/** Returns `undefined` if nothing is hidden. */
function pastAfter(
  before: Access.Grant,
  after: Access.Rights,
  next: Revision
): Access.Grant["past"] {
  const old =
    before.past ?? prefixesOf(before).map(({ prefix }) => ({ prefix, since: 0 as Revision }))
  const outer = prefixesOf(after).map(({ prefix }) => ({
    prefix,
    since: Math.min(next, pastOf({ past: old }, { _tag: "Prefix", prefix })) as Revision
  }))
  // An old prefix within a wider new prefix keeps its longer past.
  const inner = old.filter(({ prefix, since }) => {
    const around = pastOf({ past: outer }, { _tag: "Prefix", prefix })
    return since < around && Number.isFinite(around)
  })
  return outer.every(({ since }) => since === 0)
    ? undefined
    : [...outer, ...inner.slice(0, Limits.grantPrefixesMax)]
}
