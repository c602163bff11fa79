/**
 * The slot operations of {@link KeystoreLive} (SPEC §4). A slot holds a name, and a public key that is
 * derived from one KEK. The public key can wrap (encrypt) a data key, but unwrapping the data key requires
 * the KEK.
 *
 * If a data key is wrapped with a slot's public key, the KEK behind that slot can always unwrap it.
 * Proof: `test/layers/encryption/keys/SlotChange.test.ts`.
 */
import type { DataKey, KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import * as KeySlot from "../../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import type { KeyId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type { Keystore, KeystoreSlots } from "../../../services/encryption/Keystore.ts"

interface Parts {
  /** Returns the KEKs, newest first. The last is the KEK that the node started with. */
  readonly keks: () => ReadonlyArray<KeyEncryptionKey>
  readonly held: (id: KeyId) => DataKey | undefined
  readonly draw: (drawing: Parameters<Keystore["Service"]["draw"]>[0]) => DataKey
}

export const make = ({ draw, held, keks }: Parts): KeystoreSlots => {
  /**
   * Returns the slots of a wrapped data key. If `wrapped` lists no slots, the cluster still has a single KEK:
   * the one that this node started with. In that case, this function builds a slot for that KEK.
   */
  const of = (wrapped: Uint8Array): SlottedDek.Slotted => {
    const slotted = SlottedDek.read(wrapped)
    if (slotted !== undefined) return slotted
    const publicKey = keks().at(-1)?.slotKey
    const first = { name: KeySlot.firstName, kind: "node" } as const
    return { slots: publicKey === undefined ? [] : [{ ...first, publicKey }], isExposed: false }
  }
  return {
    of,
    own: (wrapped) => {
      const { slots } = of(wrapped)
      for (const { slotKey } of keks()) {
        const slot = slots.find(({ publicKey }) => publicKey === slotKey)
        if (slot !== undefined) return slot
      }
      return undefined
    },
    wrap: (keys, slots, options) =>
      keys.map(({ id: keyId, wrapped }) => {
        const dek = held(keyId)
        invariant(dek !== undefined, "a node has unwrapped every data key of its cluster")
        const before = of(wrapped)
        const isRemoved = ({ publicKey }: KeySlot.KeySlot) =>
          slots.every((slot) => slot.publicKey !== publicKey)
        const isExposed = options?.isExposed || before.isExposed || before.slots.some(isRemoved)
        return { keyId, wrapped: SlottedDek.seal({ slots, isExposed }, dek) }
      }),
    probe: (clusterId, takenIds, slots) => {
      const dek = draw({ clusterId, purpose: "storage", taken: takenIds })
      const { id, purpose } = dek
      return { id, purpose, clusterId, wrapped: SlottedDek.seal({ slots, isExposed: false }, dek) }
    }
  }
}
