/**
 * Reads the rows of a page through `ListedRows`, and limits how long they stay in memory (SPEC §9).
 *
 * An empty cache has no timer, and follows no commits.
 * Proof: `test/layers/store/RangeCache.test.ts`, `test/layers/store/RangeCacheModel.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Limits from "../../domain/Limits.ts"
import { ListedRows, type Source } from "../../domain/replication/apply/ListedRows.ts"
import type { PageQuery, StoredPage } from "../../domain/replication/apply/SealedValueStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"

/** Like `ListedRows.read`. */
export type Read = (source: Source, query: PageQuery, keysOnly: boolean) => StoredPage

interface Held {
  readonly rows: ListedRows
  readonly generation: number
  readonly stop: () => void
}

export const make: Effect.Effect<Read, never, Scope.Scope | StateStore> = Effect.gen(function* () {
  const store = yield* StateStore
  const runFork = Effect.runForkWith(yield* Effect.context<never>())
  let held: Held | undefined
  let isClosed = false
  const drop = (): void => {
    const { stop } = held ?? {}
    held = undefined
    stop?.()
  }
  /** An installed state replaces rows without a commit. */
  const isOutdated = (): boolean => held?.generation !== store.generation()
  const hold = (rows: ListedRows): Held => {
    const timer = runFork(Effect.map(Effect.sleep(Limits.rangeCacheMillisMax), drop))
    const unwatch = store.watch((changes) => {
      if (isOutdated() || !rows.observe(changes)) drop()
    })
    const stop = (): void => {
      unwatch()
      timer.interruptUnsafe()
    }
    return { rows, generation: store.generation(), stop }
  }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      drop()
    })
  )
  return (source, query, keysOnly) => {
    if (isOutdated()) drop()
    const rows = held?.rows ?? new ListedRows(Limits.rangeCacheBytesMax)
    const page = rows.read(source, query, keysOnly)
    if (rows.bytes > 0 && !isClosed) held ??= hold(rows)
    return page
  }
})
