/**
 * Predicates that classify a failure, so that callers need not list error tags. The predicates read the table
 * in `FailureMeaning`.
 *
 * Each failure of a write matches exactly one of {@link isOpen}, {@link mayRepeat} and {@link isRefused}.
 * Each predicate narrows the type: after `Effect.catchIf(Failure.isOpen, …)` the compiler knows which tags
 * remain. An error that is not in the table, such as one of your own, matches no predicate.
 * Proof: `test/domain/server/api/Failure.test.ts`.
 */
import { type Meaning, meanings, type Tag } from "./FailureMeaning.ts"

type Meanings = typeof meanings

/** The tags whose row in the table matches `Row`. */
type TagsLike<Row> = { [T in Tag]: Meanings[T] extends Row ? T : never }[Tag]
/** The tags of the failures that are temporary, whether or not the write was applied. */
type PassingTag = TagsLike<{ readonly passes: string }>

/** The tags of the failures after which a write may have been applied. */
export type OpenTag = TagsLike<{ readonly write: "open" | "earlier" }>
/** The tags of the temporary failures after which the write is certainly not applied. A retry may succeed. */
export type RepeatableTag = Extract<PassingTag, TagsLike<{ readonly write: "none" }>>
/** The tags of the refusals: the write was certainly not applied, and a retry does not help. */
export type RefusedTag = Exclude<Tag, OpenTag | PassingTag>

/** The errors in `E` that have one of the tags `T`. A `catch` knows only `any`, `unknown` or `Error`. */
export type Tagged<E, T extends string> = 0 extends 1 & E
  ? Extract<Error & { readonly _tag: T }, E>
  :
      | Extract<E, { readonly _tag: T }>
      | ([Error, Extract<E, { readonly _tag: string }>] extends [E, never]
          ? E & Error & { readonly _tag: T }
          : never)

const meaningOf = (failure: unknown): Meaning | undefined => {
  if (typeof failure !== "object" || failure === null || !("_tag" in failure)) return undefined
  const { _tag: tag } = failure
  return typeof tag === "string" && Object.hasOwn(meanings, tag) ? meanings[tag as Tag] : undefined
}

/**
 * Returns whether the outcome of a write is unknown.
 *
 * The write may have been applied, or may be applied later. Either read the data before you retry, or retry
 * with the same session and sequence number. This predicate is also true for `SessionUnknown` and
 * `SequenceForgotten`, because an earlier attempt of the same write may have been applied.
 */
export const isOpen = <E>(failure: E): failure is Tagged<E, OpenTag> => {
  const meaning = meaningOf(failure)
  return meaning !== undefined && meaning.write !== "none"
}

/**
 * Returns true if the failure is temporary and the write was certainly not applied. A retry may then succeed.
 * Use this predicate as `Effect.retry({ while: Failure.mayRepeat })`.
 */
export const mayRepeat = <E>(failure: E): failure is Tagged<E, RepeatableTag> => {
  const meaning = meaningOf(failure)
  return meaning?.write === "none" && meaning.passes !== undefined
}

/** Returns whether the write was refused. Retries fail until you fix the request, the cluster or the disk. */
export const isRefused = <E>(failure: E): failure is Tagged<E, RefusedTag> => {
  const meaning = meaningOf(failure)
  return meaning?.write === "none" && meaning.passes === undefined
}

/**
 * Returns whether the failure is temporary, even if the write might have been applied.
 *
 * Use this predicate only for idempotent requests: a read, a write that is retried with the same session and
 * sequence number, or a request that turns on encryption. If you retry any other write, it could be applied
 * twice. Limit the retries, because an embedded node that has stopped does not restart by itself.
 */
export const mayRepeatIdempotent = <E>(failure: E): failure is Tagged<E, PassingTag> =>
  meaningOf(failure)?.passes !== undefined
