/**
 * Derives the KEK from a key that never leaves its PKCS#11 hardware token (SPEC §4).
 *
 * The node uses the token at start-up, and after that only while the cluster's KEKs are being changed.
 * Proof: `test/layers/encryption/keys/KekProviderPkcs11.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import type { Pkcs11Key } from "../../../domain/encryption/Pkcs11Uri.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as Pkcs11Token from "./Pkcs11Token.ts"

/**
 * Derives the KEK from a key that never leaves its PKCS#11 hardware token. Requires the package `pkcs11js`
 * and the token vendor's library.
 */
export const layer = (key: Pkcs11Key): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source: Pkcs11Token.sourceOf(key),
    load: Pkcs11Token.kekOf(key).pipe(
      Effect.map((bytes) => new KeyEncryptionKey(bytes)),
      Effect.mapError(Pkcs11Token.failure(key))
    )
  })
