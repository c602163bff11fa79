/** Reads and deletes the keys of locks, which the ranges of `Kv` skip. */
import * as Effect from "effect/Effect"
import { Kv, KvOperation, KvSpan, KvStore } from "../../src/index.ts"

export const under = (prefix: string) =>
  KvStore.use((store) =>
    Effect.map(store.range({ span: KvSpan.prefix(prefix), limit: 10_000 }), ({ entries }) =>
      entries.map(({ key }) => key)
    )
  )

/** Deletes the keys in one transaction. */
export const remove = (prefix: string) =>
  Effect.flatMap(under(prefix), (keys) =>
    Kv.txn({ onSuccess: keys.map((key) => KvOperation.delete(key)) })
  )
