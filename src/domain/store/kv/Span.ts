/**
 * The keys that a range covers, and where its next page begins (SPEC §7). `Command.ts` documents the
 * encoding.
 *
 * Each page begins after the last key of the previous page, so a continuation stays valid across writes and
 * deletes. Every key of the span appears on exactly one page, and no key at or beyond `until` appears.
 * Proof: `KvMachine.test.ts`, which compares the results with a plain map.
 */
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Limits from "../../Limits.ts"

/**
 * The keys that a range or a watch covers. Build a span with `KvSpan`. Keys are ordered as unsigned bytes.
 * Each bound has 0..1024 bytes.
 */
export type Span =
  /** A half-open interval. An `until` that is `undefined` or empty means no upper bound. */
  | {
      readonly _tag: "Between"
      /** The lower bound, which is included. */
      readonly from: Uint8Array
      /** The upper bound, which is excluded. */
      readonly until: Uint8Array | undefined
    }
  | { readonly _tag: "Prefix"; readonly prefix: Uint8Array }

/** Returns the span that contains only this key. */
export const only = (key: Uint8Array): Span =>
  // The bound behind the longest key would be too long. No other key begins with such a key.
  key.length >= Limits.keyBytesMax
    ? { _tag: "Prefix", prefix: key }
    : { _tag: "Between", from: key, until: behind(key) }

/** Returns the key of a span that {@link only} could have built, and otherwise `undefined`. */
export function soleKeyOf(span: Span): Uint8Array | undefined {
  if (span._tag === "Prefix")
    return span.prefix.length >= Limits.keyBytesMax ? span.prefix : undefined
  const isSole = span.until !== undefined && Buffer.compare(span.until, behind(span.from)) === 0
  return isSole ? span.from : undefined
}

/** The ways to select keys. A missing or empty bound excludes no key. */
export interface Bounds {
  readonly prefix?: Uint8Array | undefined
  readonly from?: Uint8Array | undefined
  readonly until?: Uint8Array | undefined
}

/** Returns the span of the keys that satisfy all the bounds. */
export function of({ from = none, prefix = none, until = none }: Bounds): Span {
  if (from.length === 0 && until.length === 0) return { _tag: "Prefix", prefix }
  if (prefix.length === 0) return { _tag: "Between", from, until: orUndefined(until) }
  // Keep a bound that is too long, so that the request is refused whatever the other bounds are.
  const tooLong = [prefix, from, until].find(({ length }) => length > Limits.keyBytesMax)
  if (tooLong !== undefined) return { _tag: "Prefix", prefix: tooLong }
  const ends = [endOfPrefix(prefix), orUndefined(until)].filter((end) => end !== undefined)
  return {
    _tag: "Between",
    from: Buffer.compare(from, prefix) > 0 ? from : prefix,
    until: ends.sort(Buffer.compare)[0]
  }
}

export const boundNames = ["prefix", "from", "until"] as const

/** Whether there is any bound. */
export const isNamed = (bounds: Bounds): boolean =>
  boundNames.some((name) => bounds[name] !== undefined)

/** A bound that may select other keys than its author means. */
export interface Doubt {
  /** The bound's name. */
  readonly bound: (typeof boundNames)[number]
  /** An empty bound usually comes from an unset variable. */
  readonly problem: "unset" | "outside"
}

/** Finds a bound that is empty, or that lacks the prefix and is not its exact upper end. */
export function doubtOf(bounds: Bounds): Doubt | undefined {
  const { prefix = none } = bounds
  for (const bound of boundNames) {
    const bytes = bounds[bound]
    if (bytes?.length === 0) return { bound, problem: "unset" }
    if (bytes !== undefined && !startsWith(bytes, prefix) && !endOfPrefix(prefix)?.equals(bytes))
      return { bound, problem: "outside" }
  }
  return undefined
}

export const startsWith = (bytes: Uint8Array, prefix: Uint8Array): boolean =>
  Buffer.compare(bytes.subarray(0, prefix.length), prefix) === 0

/** Explains a doubt, for the options of a program or for the flags of a command. */
export function adviceOf({ bound, problem }: Doubt, isOfCommand: boolean): string {
  const nameOf = (name: string) => (isOfCommand ? `--${name}` : `\`${name}\``)
  if (problem === "unset")
    return `${nameOf(bound)} is ${isOfCommand ? "" : "undefined or "}empty. Set it, or leave it out`
  const example = isOfCommand
    ? "--prefix log/ --until log/2026"
    : '{ prefix: "log/", until: "log/2026" }'
  return `${nameOf(bound)} does not begin with ${nameOf("prefix")}. Begin each bound with the prefix, as in ${example}`
}

/** Returns true if every key of `inner` is also in `outer`. */
export function contains(outer: Span, inner: Span): boolean {
  const limits = boundsOf(outer, undefined)
  const { from, until } = boundsOf(inner, undefined)
  if (Buffer.compare(from, limits.from) < 0) return false
  if (limits.until === undefined) return true
  return until !== undefined && Buffer.compare(until, limits.until) <= 0
}

/** No keys. Every prefix {@link contains} this span, so every client may read it. */
export const empty: Span = {
  _tag: "Between",
  from: new Uint8Array(Limits.keyBytesMax).fill(0xff),
  until: Uint8Array.of(0)
}

/** Returns the part of the span that is `key`, or the whole span if there is no key. */
export function narrowed(span: Span, key: Uint8Array | undefined): Span {
  if (key === undefined) return span
  return contains(span, only(key)) ? only(key) : empty
}

/** All keys. */
export const all: Span = { _tag: "Prefix", prefix: new Uint8Array(0) }

/**
 * Returns the part of the span that is still to be read. `continuation` is the last key of the previous page.
 * The result includes `from` and excludes `until`, in either direction.
 */
export function boundsOf(
  span: Span,
  continuation: Uint8Array | undefined,
  reverse = false
): { readonly from: Uint8Array; readonly until: Uint8Array | undefined } {
  const first = span._tag === "Prefix" ? span.prefix : span.from
  const until = span._tag === "Prefix" ? endOfPrefix(span.prefix) : orUndefined(span.until)
  if (continuation === undefined) return { from: first, until }
  if (reverse) {
    // An empty continuation selects the first page, as it does upwards.
    const isInside =
      continuation.length > 0 && (until === undefined || Buffer.compare(continuation, until) < 0)
    return { from: first, until: isInside ? continuation : until }
  }
  const next = behind(continuation)
  return { from: Buffer.compare(next, first) > 0 ? next : first, until }
}

/** Returns the smallest key that is greater than this key. */
export const behind = (key: Uint8Array): Uint8Array => Buffer.concat([key, Buffer.of(0)])

/** Returns the smallest key that sorts after all keys with this prefix, or `undefined` if there is none. */
export function endOfPrefix(prefix: Uint8Array): Buffer | undefined {
  let length = prefix.length
  while (length > 0 && prefix[length - 1] === 0xff) length -= 1
  if (length === 0) return undefined
  const end = Buffer.from(prefix.subarray(0, length))
  end[length - 1]! += 1
  return end
}

const tags = { Between: 0, Prefix: 1 } as const
const none = new Uint8Array(0)

/** Returns the number of bytes that {@link write} writes. */
export const bytesOf = (span: Span): number =>
  span._tag === "Prefix" ? 3 + span.prefix.length : 5 + span.from.length + (span.until?.length ?? 0)

/** Returns the span's non-empty bounds, so that the caller can check them against the key size limit. */
export const boundsGiven = (span: Span): ReadonlyArray<Uint8Array> =>
  (span._tag === "Prefix" ? [span.prefix] : [span.from, span.until ?? none]).filter(
    ({ length }) => length > 0
  )

export function write(writer: ByteWriter, span: Span): void {
  writer.u8(tags[span._tag])
  if (span._tag === "Prefix") {
    writer.u16(span.prefix.length).bytes(span.prefix)
    return
  }
  const until = span.until ?? none
  writer.u16(span.from.length).bytes(span.from).u16(until.length).bytes(until)
}

export function read(reader: ByteReader): Span {
  if (reader.choice(tags.Between, tags.Prefix, "unknownTag") === tags.Prefix) {
    return { _tag: "Prefix", prefix: reader.block("u16", 0, Limits.keyBytesMax) }
  }
  const from = reader.block("u16", 0, Limits.keyBytesMax)
  const until = orUndefined(reader.block("u16", 0, Limits.keyBytesMax))
  return { _tag: "Between", from, until }
}

export const orUndefined = (bytes: Uint8Array | undefined): Uint8Array | undefined =>
  bytes === undefined || bytes.length === 0 ? undefined : bytes
