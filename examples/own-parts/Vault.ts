/**
 * A stand-in for your company's key service, which creates and unwraps data keys and never reveals its own
 * key. This version runs in memory. Implement the same two calls with the client of your service.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"

/** The vault could not unwrap the key: it was sealed under another label, or by another vault. */
export class VaultRefused extends Schema.TaggedError<VaultRefused>()("VaultRefused", {
  label: Schema.String
}) {
  override get message() {
    return `the vault does not open the key ${this.label}`
  }
}

export class Vault extends Context.Service<
  Vault,
  {
    /** Returns 32 new random bytes, and a sealed copy of them for the caller to store. */
    readonly createKey: (
      label: string
    ) => Effect.Effect<{ readonly bytes: Uint8Array; readonly sealed: Uint8Array }>
    /** Returns the key's bytes. Fails unless the key was created under this label. */
    readonly openKey: (label: string, sealed: Uint8Array) => Effect.Effect<Uint8Array, VaultRefused>
  }
>()("example/Vault") {}

const algorithm = "aes-256-gcm"
const nonceBytes = 12
const tagBytes = 16

/** An in-memory vault. Two vaults with the same `key` can unwrap each other's data keys. */
export const inMemory = (key: Uint8Array): Layer.Layer<Vault> =>
  Layer.succeed(Vault, {
    createKey: (label) =>
      Effect.sync(() => {
        const bytes = randomBytes(32)
        const nonce = randomBytes(nonceBytes)
        const cipher = createCipheriv(algorithm, key, nonce).setAAD(Buffer.from(label))
        const body = Buffer.concat([cipher.update(bytes), cipher.final()])
        return { bytes, sealed: Buffer.concat([nonce, cipher.getAuthTag(), body]) }
      }),
    openKey: (label, sealed) =>
      Effect.try({
        try: () => {
          const [nonce, rest] = [sealed.subarray(0, nonceBytes), sealed.subarray(nonceBytes)]
          const cipher = createDecipheriv(algorithm, key, nonce)
          cipher.setAAD(Buffer.from(label)).setAuthTag(rest.subarray(0, tagBytes))
          return Buffer.concat([cipher.update(rest.subarray(tagBytes)), cipher.final()])
        },
        catch: () => new VaultRefused({ label })
      })
  })
