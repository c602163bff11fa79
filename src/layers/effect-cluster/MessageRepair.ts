/**
 * Repairs a request that is both pending and answered, which only restored keys can cause (SPEC §24).
 *
 * An answer deletes the pending record, and a reset deletes the answer. So the record that was created later
 * is the one that came back. Proof: `test/layers/effect-cluster/RestoredMessages.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Parts, Repaired } from "./MessageReads.ts"
import type { Keys } from "./MessageRecords.ts"
import { makeReplyRemoval, untilDone } from "./MessageWrites.ts"
import { remove } from "./Records.ts"
import * as Writes from "./Writes.ts"

export const make = Effect.fnUntraced(function* (
  keys: Keys,
  { replies, requestOf }: Pick<Parts, "replies" | "requestOf">
) {
  const { get, write } = yield* Writes.make
  const { removingReplies } = yield* makeReplyRemoval(keys)
  const attempt = Effect.fnUntraced(function* (id: string, pendingKey: Uint8Array) {
    const { exits, compares: exitCompares } = yield* replies.exitsOf(id)
    if (exits.length === 0) return { done: "unanswered" } as const
    const pending = yield* get(pendingKey)
    const request = pending && (yield* requestOf(id))
    if (pending === undefined || request === undefined) return { done: "answered" } as const
    const compares = [...exitCompares, ...Writes.unchanged(pendingKey, pending)]
    // After a tie, as in an import of both records, the answer stays.
    if (exits.some((exit) => createdAt(exit) <= createdAt(pending))) {
      const isRemoved = yield* write({ compares, operations: [remove(pendingKey)] })
      return isRemoved ? ({ done: "answered" } as const) : undefined
    }
    const operations = yield* removingReplies(request, { exits, compares })
    return (yield* write({ compares, operations })) ? ({ done: "reset" } as const) : undefined
  })
  const repair: Parts["repair"] = (id, pendingKey) =>
    untilDone<Repaired, Effect.Error<ReturnType<typeof attempt>>>(attempt(id, pendingKey))
  return repair
})

/** A record that the open transaction has written did not come back, so it counts as the oldest. */
const createdAt = ({ createRevision }: Writes.Found): number => createRevision ?? 0
