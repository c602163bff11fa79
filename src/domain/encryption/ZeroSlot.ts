/**
 * Recognises the slot of a KEK of 32 zeros by its public key, because a cluster never receives the KEK.
 *
 * Proof: `test/layers/encryption/ZeroKek.test.ts`.
 */
import { KeyEncryptionKey, keyBytes } from "./DataKey.ts"
import type { KeySlot } from "./KeySlot.ts"

/** Returns one warning if the KEK of a new slot is all zeros, and none otherwise. */
export const warningsOf = ({
  name,
  publicKey
}: Pick<KeySlot, "name" | "publicKey">): ReadonlyArray<string> =>
  publicKey === new KeyEncryptionKey(new Uint8Array(keyBytes)).slotKey
    ? [
        `the KEK of slot ${name} is all zeros, so anyone who copies the data can decrypt it. Replace it with a real KEK, and then retire the old data keys. See docs/embed/encryption.md#a-kek-of-zeros`
      ]
    : []
