/**
 * Builds the parts of a node in one scope, for processes that keep many nodes open.
 *
 * Effect keeps scopes, a context and a count of users for every layer, which is a fifth of the memory of a
 * node. Parts that close together need none of that. They close one by one, in the reverse order of their
 * acquisition. Proof: `test/layers/node/FlatLayer.test.ts`.
 */

import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"

/** Like `Layer.fresh`. The layer must not contain `Layer.fresh`, or recover from a failed part. */
export const make = <A, E, R>(layer: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.fromBuild((_, scope) =>
    Effect.suspend(() => {
      const results = new Map<unknown, unknown>()
      const getOrElseMemoize: Layer.MemoMap["getOrElseMemoize"] = (part, partScope, build) => {
        type Build = ReturnType<typeof build>
        const once = Effect.suspend(() => {
          if (results.has(part)) return results.get(part) as Build
          const result = Deferred.makeUnsafe<unknown, unknown>()
          results.set(part, Deferred.await(result))
          return Effect.onExit(build(memoMap, scope), (exit) =>
            Deferred.done<unknown, unknown>(result, exit)
          )
        })
        if (partScope === scope) return once
        // It stays empty. Closing it removes it from its parent.
        return Effect.andThen(Scope.close(partScope as Scope.Closeable, Exit.void), once)
      }
      const memoMap = Object.assign(Layer.makeMemoMapUnsafe(), { getOrElseMemoize })
      return Layer.buildWithMemoMap(layer, memoMap, scope).pipe(
        Effect.ensuring(Effect.sync(() => results.clear()))
      )
    })
  )
