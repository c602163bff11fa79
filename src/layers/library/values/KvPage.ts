/**
 * Reads one page of a list, for `Kv.page` and `KvValues.page`.
 *
 * `next` encodes the page's last key. It may come back from a browser, so it is checked like any input. As a
 * continuation, it can only narrow the span. Proof: `test/layers/library/values/KvPage.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as RangeOrder from "../../base/calls/RangeOrder.ts"
import * as Text from "./Text.ts"

/** Selects one page of a list. */
export interface Options {
  /** The maximum number of entries, from 1 to 10,000. A page also ends at 4 MiB. */
  readonly limit: number
  /** Lists the keys in descending order. Pass it for every page. Default: false. */
  readonly reverse?: boolean | undefined
  /**
   * The `next` of the previous page. If it is absent or empty, the first page is read. Text of another form
   * fails with `SchemaError`. No value leads outside the bounds.
   */
  readonly after?: string | null | undefined
  /** Reads the local state of the node, which may lag behind the cluster. */
  readonly stale?: boolean | undefined
  /** Returns the `lease` and `expiresAt` of each key. */
  readonly withExpiry?: boolean | undefined
}

/** One page of a list. */
export interface KvPage<Entry> {
  /** The entries, in the form that `find` returns. */
  readonly entries: ReadonlyArray<Entry>
  /** The store's revision when this page was read. The store can change between pages. */
  readonly revision: Revision
  /**
   * Pass it as `after` to read the next page. It is absent once the list has ended. The text needs no
   * escaping in a URL, and reveals the page's last key.
   */
  readonly next?: string
}

interface List<Entry> {
  readonly span: Span
  /** The prefix of a view, which `next` leaves out. */
  readonly prefix?: Uint8Array
  readonly decode: (stored: KeyedValue) => Result.Result<Entry, Malformed>
}

export const read = Effect.fnUntraced(function* <Entry, E>(
  store: RangeOrder.Source<E>,
  { decode, prefix = new Uint8Array(), span }: List<Entry>,
  { after, limit, reverse, stale, withExpiry }: Options
): Effect.fn.Return<KvPage<Entry>, E | Malformed | Schema.SchemaError> {
  const isFirst = OptionArguments.isAbsent(after) || after === ""
  const continuation = isFirst ? undefined : yield* continuationOf(after, prefix)
  const query = { span, limit, continuation, reverse, stale, withExpiry }
  const page = yield* RangeOrder.read(store, query)
  return {
    entries: yield* Effect.fromResult(Result.all(page.entries.map(decode))),
    revision: page.revision,
    ...(page.continuation && { next: nextOf(page.continuation.subarray(prefix.length)) })
  }
})

/** Keeps `next` from being empty for a view's empty key, and tells it apart from a key. */
const mark = "p1_"

const nextOf = (key: Uint8Array): string => mark + Buffer.from(key).toString("base64url")
const keyOf = (next: string): Buffer => Buffer.from(next.slice(mark.length), "base64url")

function continuationOf(
  after: string,
  prefix: Uint8Array
): Effect.Effect<Uint8Array, Schema.SchemaError> {
  const key = keyOf(typeof after === "string" ? after : "")
  return nextOf(key) === after && prefix.length + key.length <= Limits.keyBytesMax
    ? Effect.succeed(Buffer.concat([prefix, key]))
    : Effect.fail(Text.schemaErrorOf("`after` must be the `next` of a page"))
}
