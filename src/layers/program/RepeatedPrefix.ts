/**
 * Warns of a bound that begins with the prefix of its view. Such a bound is probably a whole key, and selects
 * other records than the caller means. It is not refused, because a record's key may begin that way too.
 *
 * Proof: `test/layers/program/KvRanges.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { KvStore } from "../../services/requests/KvStore.ts"
import * as WarnOnce from "../decorators/WarnOnce.ts"

const names = ["prefix", "from", "until"] as const

type Bounds = { readonly [Name in (typeof names)[number]]?: string | undefined }
type Warn = (call: string, bounds: Bounds) => Effect.Effect<void>

export interface RepeatedPrefix {
  readonly warn: Warn
  /** Warns once for each prefix of a store, because a program may make its view again for each request. */
  readonly warnOnce: Warn
}

const warnOnce = WarnOnce.make()

/** Without a separator, as in the prefix "2", a correct bound can begin with the prefix by chance. */
const finalSeparator = /[^\p{L}\p{M}\p{N}]$/u

export function make(store: KvStore["Service"], prefix: string): RepeatedPrefix {
  const warnBy =
    (log: (message: string) => Effect.Effect<void>): Warn =>
    (call, bounds) =>
      Effect.suspend(() => {
        const suspects = names.filter((name) => bounds[name]?.startsWith(prefix))
        if (suspects.length === 0 || !finalSeparator.test(prefix)) return Effect.void
        return log(
          `KvValues.${call} may select the wrong records, because the view's prefix is repeated in \`${suspects.join("` and `")}\`. A view adds its prefix to each bound, so leave the prefix out`
        )
      })
  return {
    warn: warnBy(Effect.logWarning),
    warnOnce: warnBy((message) => warnOnce(store, message, prefix))
  }
}
