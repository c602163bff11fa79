/**
 * What a node does about a KEK of 32 zeros (SPEC §4). Stores under such a KEK exist, and must keep working.
 * So the node warns, and refuses only to begin an encryption under it.
 *
 * Proof: `test/layers/encryption/keys/ZeroKek.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { isAllZeros, type KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"

/** The providers of which an open node has warned. A thousand logs with one provider warn once. */
const warnedProviders = new WeakSet<KekProvider["Service"]>()

/** Logs a warning if the KEK is all zeros. */
export const warn = Effect.fnUntraced(function* (
  provider: KekProvider["Service"],
  kek: KeyEncryptionKey | undefined
): Effect.fn.Return<void, never, Scope.Scope> {
  if (kek === undefined || !isAllZeros(kek) || warnedProviders.has(provider)) return
  warnedProviders.add(provider)
  yield* Effect.addFinalizer(() => Effect.sync(() => warnedProviders.delete(provider)))
  yield* Effect.logWarning(
    `the KEK from ${provider.source} is all zeros, so it protects nothing. A store that it has encrypted needs a real KEK (changeKek, or \`sealog encryption rotate-kek\`), and then the retirement of its old data keys. See docs/embed/encryption.md#a-kek-of-zeros`
  )
})

/** Fails if the KEK is all zeros. */
export const refuse = (
  kek: KeyEncryptionKey,
  origin: Pick<KekUnavailable, "nodeName" | "source">
): Effect.Effect<void, KekUnavailable> =>
  isAllZeros(kek)
    ? Effect.fail(
        new KekUnavailable({
          ...origin,
          reason: "missing",
          detail: "its bytes are all zeros, which protect nothing, so nothing was encrypted",
          advice:
            "start the node with a KEK from `sealog kek generate`. If a program wipes its KEK, it must wait until every node has started"
        })
      )
    : Effect.void
