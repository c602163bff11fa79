/** Replaces `StateStoreLmdb` for a planted bug: values go in one commit, and everything else in the next. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { StateTransaction } from "../../src/domain/storage/StateTransaction.ts"
import * as StateStoreLmdb from "../../src/layers/storage/StateStoreLmdb.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"

type Change = (transaction: StateTransaction) => void

export const layer = (options: StateStoreLmdb.Options) =>
  Layer.effect(
    StateStore,
    Effect.map(StateStore, (store) => ({
      ...store,
      transact: <A>(body: (transaction: StateTransaction) => A): A => {
        const deferredChanges: Array<Change> = []
        const answer = store.transact((transaction) =>
          body({
            get: (table, key) => transaction.get(table, key),
            range: (table, range) => transaction.range(table, range),
            remove: (table, key) => transaction.remove(table, key),
            put: (table, key, value) => {
              if (table === "kv") transaction.put(table, key, value)
              else deferredChanges.push((next) => next.put(table, key, value))
            },
            putLate: (...late) => void deferredChanges.push((next) => next.putLate(...late))
          })
        )
        // Start a flush now, so that the following changes go into the next commit.
        Effect.runFork(Effect.ignore(store.flush))
        store.transact((transaction) => {
          for (const change of deferredChanges) change(transaction)
        })
        return answer
      }
    }))
  ).pipe(Layer.provide(StateStoreLmdb.layer(options)))
