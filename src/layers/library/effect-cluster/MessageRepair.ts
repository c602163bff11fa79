/**
 * Repairs a request that is both pending and answered, which only restored keys can cause (SPEC §24).
 *
 * An answer deletes the pending record, and a reset deletes the answer. So the record that was created later
 * is the one that came back. Proof: `test/layers/library/effect-cluster/RestoredMessages.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Parts } from "./MessageParts.ts"
import { exitsOf, requestOf } from "./MessageReads.ts"
import { prepareReplyRemoval, untilDone } from "./MessageWrites.ts"
import { remove } from "./Records.ts"
import * as Writes from "./Writes.ts"

/** The state of a request after `repair`. With `reset`, the repair has removed its replies. */
type Repaired = "unanswered" | "answered" | "reset"

const attempt = Effect.fnUntraced(function* (parts: Parts, id: string, pendingKey: Uint8Array) {
  const { get, write } = parts
  const { exits, compares: exitCompares } = yield* exitsOf(parts, id)
  if (exits.length === 0) return { done: "unanswered" } as const
  const pending = yield* get(pendingKey)
  const request = pending && (yield* requestOf(parts, id))
  if (pending === undefined || request === undefined) return { done: "answered" } as const
  const compares = [...exitCompares, ...Writes.unchanged(pendingKey, pending)]
  // After a tie, as in an import of both records, the answer stays.
  if (exits.some((exit) => createdAt(exit) <= createdAt(pending))) {
    const isRemoved = yield* write({ compares, operations: [remove(pendingKey)] })
    return isRemoved ? ({ done: "answered" } as const) : undefined
  }
  const operations = yield* prepareReplyRemoval(parts, request, { exits, compares })
  return (yield* write({ compares, operations })) ? ({ done: "reset" } as const) : undefined
})

/** If the request has both an exit and a pending record, removes the one that a restore brought back. */
export const repair = (parts: Parts, id: string, pendingKey: Uint8Array) =>
  untilDone<Repaired, Effect.Error<ReturnType<typeof attempt>>>(attempt(parts, id, pendingKey))

/** A record that the open transaction has written did not come back, so it counts as the oldest. */
const createdAt = ({ createRevision }: Writes.Found): number => createRevision ?? 0
