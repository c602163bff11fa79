/**
 * Ensures that a page has the order that its caller asked for (SPEC §7).
 *
 * A program's own `KvStore` may ignore `reverse`.
 * Proof: `test/layers/library/values/KvPage.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RangeOptions, RangePage } from "../../../services/store/KvStore.ts"
import { refusal, typeOf } from "./OptionArguments.ts"

/** A `KvStore`, or the command line's client. */
export interface Source<E> {
  readonly range: (options: RangeOptions) => Effect.Effect<RangePage, E>
}

const ignored =
  "the store cannot list in reverse. Your own KvStore must obey `reverse`, and return `isReversed: true`"

/** Reads one page. An invalid or ignored `reverse` causes a defect with a `TypeError`. */
export function read<E>(store: Source<E>, options: RangeOptions): Effect.Effect<RangePage, E> {
  const { reverse, skipsDamaged } = options
  if (!reverse) return store.range(options)
  if (reverse !== true)
    return Effect.die(refusal(`\`reverse\` must be true or false, not ${typeOf(reverse)}`))
  if (skipsDamaged) return Effect.die(refusal("`reverse` cannot be combined with `skipsDamaged`"))
  return Effect.tap(store.range(options), (page) =>
    page.isReversed === true ? Effect.void : Effect.die(new TypeError(ignored))
  )
}
