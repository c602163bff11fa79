/**
 * Reads a page of the watch history from another member, if this node's page is damaged (SPEC §26).
 *
 * Proof: `test/layers/server/forwarding/OtherCopies.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import type { ChangePage, ChangeQuery } from "../../domain/store/watch/ChangeReading.ts"

/** The page always ends after `query.from`. Fails with `damage` if no member answers. */
export type OtherHistory = (
  damage: ValueCorrupted,
  query: ChangeQuery
) => Effect.Effect<ChangePage, ValueCorrupted>

export const OtherHistory: Context.Reference<OtherHistory> = Context.Reference<OtherHistory>(
  "sealog/OtherHistory",
  { defaultValue: () => Effect.fail }
)
