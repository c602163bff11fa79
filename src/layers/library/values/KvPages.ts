/** Reads all keys of a span, one page at a time. Proof: `test/layers/library/values/KvValues.test.ts`. */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { RangeOptions, RangePage } from "../../../services/store/KvStore.ts"
import * as RangeOrder from "../../base/calls/RangeOrder.ts"

const pageEntries = 1_000

export type Options = Partial<
  Pick<RangeOptions, "continuation" | "keysOnly" | "limit" | "reverse" | "stale" | "withExpiry">
>

/** Streams the pages on demand. There is always at least one page. */
export const of = <E>(
  store: RangeOrder.Source<E>,
  span: Span,
  options?: Options
): Stream.Stream<RangePage, E> =>
  Stream.paginate(options?.continuation, (continuation) =>
    Effect.map(
      RangeOrder.read(store, { limit: pageEntries, ...options, span, continuation }),
      (page) => [[page], Option.fromUndefinedOr(page.continuation)] as const
    )
  )
