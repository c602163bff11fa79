/**
 * Counts or deletes the keys of a range, for the library and for the command line.
 *
 * Both work page by page, so other requests are served meanwhile, and neither is atomic.
 * Proof: `test/layers/library/values/KvRanges.test.ts`, `test/layers/ways-in/Contract.test.ts`.
 */
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { endsInSeparator } from "../../../domain/membership/grants/PrefixPattern.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { KvStore, RangeOptions } from "../../../services/store/KvStore.ts"
import * as FinitePages from "../../base/calls/FinitePages.ts"
import * as RangeOrder from "../../base/calls/RangeOrder.ts"
import * as WithoutWaiters from "../../base/calls/WithoutWaiters.ts"
import type * as KvPages from "./KvPages.ts"

const repeated =
  'repeats the view\'s prefix. Leave the prefix out: in a view of "log/", pass "2026", not "log/2026". If your keys do repeat it, use Kv.deleteRange'

/** No bound of a range was passed, or a bound was doubtful. Nothing was deleted. */
export class KeysNotNamed extends ReadableError.Tagged("KeysNotNamed")<{
  /** True if the message names the flags of the command, instead of the options of the library. */
  readonly isOfCommand?: boolean
  /** The name of the doubtful option of `deleteRange`. */
  readonly bound?: Span.Doubt["bound"]
  /** Why `bound` is doubtful. */
  readonly problem?: Span.Doubt["problem"] | "repeated"
}> {
  override get message(): string {
    const { bound, isOfCommand = false, problem = "unset" } = this
    if (problem === "repeated") return `nothing was deleted, because \`${bound}\` ${repeated}`
    if (bound !== undefined)
      return `nothing was deleted, because ${Span.adviceOf({ bound, problem }, isOfCommand)}`
    return isOfCommand
      ? "nothing was deleted. Pass a key, or select a range by passing a non-empty --prefix, --from or --until. To delete every key, pass --all"
      : "nothing was deleted. Select a range by passing a non-empty `prefix`, `from` or `until`. To delete every key, pass `all: true`"
  }
}

/**
 * Refuses bounds that may select other keys than the caller means. `options` is the caller's own object,
 * which shows whether a bound was left out or is `undefined`.
 */
export function checkDeletion(
  options: { readonly all?: boolean | undefined },
  bounds: Span.Bounds,
  viewPrefix: Uint8Array = new Uint8Array()
): Effect.Effect<void, KeysNotNamed> {
  const isAll = options.all === true
  const unset = Span.boundNames.find((name) => name in options && bounds[name] === undefined)
  if (unset !== undefined) return Effect.fail(new KeysNotNamed({ bound: unset, problem: "unset" }))
  // Without a separator, as in the prefix "2", a correct bound can begin with a view's prefix by chance.
  const bound = endsInSeparator(Buffer.from(viewPrefix).toString())
    ? Span.boundNames.find((name) => bounds[name] && Span.startsWith(bounds[name], viewPrefix))
    : undefined
  if (bound !== undefined) return Effect.fail(new KeysNotNamed({ bound, problem: "repeated" }))
  // With `all`, the empty prefix is meant.
  const doubt = Span.doubtOf(
    isAll && !bounds.prefix?.length ? { ...bounds, prefix: undefined } : bounds
  )
  if (doubt !== undefined) return Effect.fail(new KeysNotNamed(doubt))
  return isAll || Span.isNamed(bounds) ? Effect.void : Effect.fail(new KeysNotNamed({}))
}

/** Receives the number of keys that one more step has handled. */
type OnProgress = (count: number) => void

const keyPages = <E>(store: RangeOrder.Source<E>, span: Span.Span, options?: KvPages.Options) =>
  FinitePages.of((request) => RangeOrder.read(store, request), {
    limit: Limits.rangeEntriesMax,
    keysOnly: true,
    ...options,
    span
  })

/** Reads every page, because the protocol cannot ask a node for the number of keys. */
export const count = Effect.fnUntraced(function* <E>(
  store: RangeOrder.Source<E>,
  { span, ...options }: Pick<RangeOptions, "span"> & KvPages.Options,
  onProgress?: OnProgress
) {
  const total = { count: 0, firstRevision: Number.POSITIVE_INFINITY, lastRevision: 0 }
  const pages = keyPages(store, span, options)
  yield* Stream.runForEach(pages, ({ entries, revision }) =>
    Effect.sync(() => {
      total.count += entries.length
      total.firstRevision = Math.min(total.firstRevision, revision)
      total.lastRevision = Math.max(total.lastRevision, revision)
      onProgress?.(entries.length)
    })
  )
  return total
})

/** The result of deleting a range. */
export interface RangeDeleted {
  /** The number of keys that this call deleted. */
  readonly deletedCount: number
  /** The store's revision after the last deletion. */
  readonly revision: Revision
}

/** The maximum number of transactions in flight. */
const concurrency = 4

/**
 * Deletes the keys in batches, and spares the keys of locks. After a failure some keys may remain, and a
 * second call deletes them.
 */
export const remove = Effect.fnUntraced(function* (
  store: Pick<KvStore["Service"], "range" | "txn">,
  span: Span.Span,
  onProgress?: OnProgress
) {
  const total = { deletedCount: 0, revision: 0 as Revision }
  const add = (count: number, revision: Revision): void => {
    total.deletedCount += count
    total.revision = Math.max(total.revision, revision) as Revision
    onProgress?.(count)
  }
  const deleteBatch = (batch: ReadonlyArray<{ readonly key: Uint8Array }>) => {
    const onSuccess = batch.map(({ key }) => ({ _tag: "Delete", key }) as const)
    return Effect.map(
      store.txn({ compares: [], onSuccess, onFailure: [] }),
      ({ results, revision }) =>
        add(results.filter((each) => each._tag === "Deleted" && each.deleted).length, revision)
    )
  }
  yield* Stream.runForEach(keyPages(WithoutWaiters.of(store), span), (page) => {
    add(0, page.revision)
    const batches = Arr.chunksOf(page.entries, Limits.transactionOperationsMax)
    return Effect.forEach(batches, deleteBatch, { concurrency, discard: true })
  })
  return total as RangeDeleted
})
