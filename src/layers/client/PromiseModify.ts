/** The `modify` of the promise client. Proof: `test/layers/client/PromiseClient.test.ts`. */
import * as Effect from "effect/Effect"
import type { StoredValue } from "../../domain/store/machine/ValueStore.ts"
import type { KvStore } from "../../services/store/KvStore.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import * as KvModify from "../library/values/KvModify.ts"
import * as Text from "../library/values/Text.ts"
import { RunningCallback } from "./RunningCallback.ts"

/** Receives the current text, or `undefined` for a missing key. Returns `undefined` to write nothing. */
export type Change = (
  value: string | undefined
) => string | undefined | PromiseLike<string | undefined>

const changes = new RunningCallback<KvStore["Service"]>()

/** Whether the present call comes from the function of a `modify` on this store. */
export const isInside = (store: KvStore["Service"]): boolean => changes.current === store

/** Call this in the caller's own turn. If `change` throws, the effect dies with the same error. */
export function make(
  store: KvStore["Service"],
  options: KvModify.Options & { readonly key: Uint8Array },
  change: Change
): Effect.Effect<string | undefined, Error> {
  if (typeof change !== "function")
    throw OptionArguments.refusal("modify takes a key, a function, and then its options")
  if (changes.current !== undefined) return KvModify.nested
  return KvModify.run(
    store,
    options,
    Effect.fnUntraced(function* (entry: StoredValue | undefined) {
      const value = entry && (yield* Effect.fromResult(Text.decode(entry.value, "text")))
      const result = yield* Effect.promise(() => changes.run(store, () => change(value)))
      if (result === undefined) return undefined
      if (typeof result !== "string") {
        const type = OptionArguments.typeOf(result)
        throw OptionArguments.refusal(`the function of modify must return a string, not ${type}`)
      }
      return { bytes: yield* Effect.fromResult(Text.encode(result, "value")), result }
    })
  )
}
