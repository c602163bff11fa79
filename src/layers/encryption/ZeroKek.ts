/**
 * What a node does about a KEK of 32 zeros (SPEC §4). Stores under such a KEK exist, and must keep working.
 * So the node warns, and refuses only to begin an encryption under a KEK that was wiped.
 *
 * Proof: `test/layers/encryption/ZeroKek.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { type KeyEncryptionKey, zerosOf } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"

/** The providers of which an open node has warned. A thousand logs with one provider warn once. */
const warnedProviders = new WeakSet<KekProvider["Service"]>()

/** Logs a warning if the KEK is all zeros. */
export const warn = Effect.fnUntraced(function* (
  provider: KekProvider["Service"],
  kek: KeyEncryptionKey | undefined
): Effect.fn.Return<void, never, Scope.Scope> {
  if (kek === undefined || zerosOf(kek) === undefined || warnedProviders.has(provider)) return
  warnedProviders.add(provider)
  yield* Effect.addFinalizer(() => Effect.sync(() => warnedProviders.delete(provider)))
  yield* Effect.logWarning(
    `the KEK from ${provider.source} is all zeros, so it protects nothing. A store that it has encrypted needs a real KEK (changeKek, or \`sealog encryption rotate-kek\`), and then the retirement of its old data keys. See docs/embed/encryption.md#a-kek-of-zeros`
  )
})

/** Returns the error for a store's first data keys, if the KEK was wiped. */
export const refusalOf = (
  kek: KeyEncryptionKey,
  origin: Pick<KekUnavailable, "nodeName" | "source">
): KekUnavailable | undefined =>
  zerosOf(kek) === "wiped"
    ? new KekUnavailable({
        ...origin,
        reason: "missing",
        detail: "its bytes were zeroed before this node read them, so nothing was encrypted",
        advice:
          "wipe the bytes only after every node has started, or return a fresh copy from each `load`"
      })
    : undefined
