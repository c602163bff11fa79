/**
 * Refuses a new slot for a KEK of 32 zeros, with which anyone could decrypt a copy of the data (SPEC §14).
 *
 * A cluster never receives the KEK, so the public key decides. A leader of 2.0.0 accepts such a slot, so
 * every caller and every member checks before it asks the leader.
 * Proof: `test/layers/encryption/keys/ZeroKek.test.ts`.
 */
import * as Result from "effect/Result"
import { KeyEncryptionKey, keyBytes } from "./DataKey.ts"
import { SlotRefused } from "./Errors.ts"
import type { KeySlot } from "./KeySlot.ts"

/** Fails if the KEK of the slot is all zeros. */
export const check = ({
  name,
  publicKey
}: Pick<KeySlot, "name" | "publicKey">): Result.Result<void, SlotRefused> =>
  publicKey === new KeyEncryptionKey(new Uint8Array(keyBytes)).slotKey
    ? Result.fail(new SlotRefused({ slotName: name, reason: "unusable" }))
    : Result.void
