/** Lowers the default limits of compaction until the scope closes, so that a few puts reach them. */
import * as Effect from "effect/Effect"
import { defaults } from "../../src/layers/node/NodeConfigLive.ts"

export const entriesMax = 20

export const use = Effect.acquireRelease(
  Effect.sync(() => {
    const original = { ...defaults }
    Object.assign(defaults, { compactionEntries: entriesMax, compactionTailEntries: 0 })
    return original
  }),
  (original) => Effect.sync(() => Object.assign(defaults, original))
)
