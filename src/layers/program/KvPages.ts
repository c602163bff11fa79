/** Reads all keys of a span, one page at a time. Proof: `test/layers/program/KvValues.test.ts`. */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { RangeRefusal } from "../../domain/kv/Errors.ts"
import type { Span } from "../../domain/kv/Span.ts"
import type {
  KvReadFailure,
  KvStore,
  RangePage,
  ReadOptions
} from "../../services/requests/KvStore.ts"

const pageEntries = 1_000

/** Streams the pages on demand. There is always at least one page. */
export const of = (
  store: KvStore["Service"],
  span: Span,
  options?: Pick<ReadOptions, "withExpiry">
): Stream.Stream<RangePage, KvReadFailure | RangeRefusal> =>
  Stream.paginate(undefined as Uint8Array | undefined, (continuation) =>
    Effect.map(
      store.range({ ...options, span, limit: pageEntries, continuation }),
      (page) => [[page], Option.fromUndefinedOr(page.continuation)] as const
    )
  )
