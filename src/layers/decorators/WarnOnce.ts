/**
 * Logs a warning once for each store, because a correct program may cause it at every call.
 * Proof: `test/layers/operations/SealogConfigProvider.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { KvStore } from "../../services/requests/KvStore.ts"

/** A topic is a message, which can name a prefix, and a program may have a prefix for each of its users. */
const topicsMax = 64

/** Each kind of warning makes its own function, so that it cannot use up the topics of another kind. */
export function make(): (store: KvStore["Service"], message: string) => Effect.Effect<void> {
  const topicsOfStores = new WeakMap<KvStore["Service"], Set<string>>()
  return (store, message) =>
    Effect.suspend(() => {
      const topics = topicsOfStores.get(store) ?? new Set<string>()
      if (topics.has(message) || topics.size >= topicsMax) return Effect.void
      topicsOfStores.set(store, topics.add(message))
      return Effect.logWarning(message)
    })
}
