/**
 * The KEK from hardware: what a key in a PKCS#11 token makes, which never leaves it (SPEC §4).
 *
 * The token is asked once, when the node starts. Proof: `test/layers/encryption/KekProviderPkcs11.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import type { Pkcs11Key } from "../../domain/encryption/Pkcs11Uri.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as Pkcs11Token from "./Pkcs11Token.ts"

/** Needs the package `pkcs11js`, and the library that the maker of the token gives. */
export const layer = (key: Pkcs11Key): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source: Pkcs11Token.sourceOf(key),
    load: Pkcs11Token.kekOf(key).pipe(
      Effect.map((bytes) => new KeyEncryptionKey(bytes)),
      Effect.mapError(Pkcs11Token.failure(key))
    )
  })
