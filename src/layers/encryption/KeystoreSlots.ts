/**
 * Which KEKs open the DEKs of a cluster, as {@link KeystoreLive} wraps them (SPEC §4).
 *
 * What must never happen: a DEK that is wrapped for a slot and that its KEK does not open. Proof:
 * `test/layers/encryption/SlotChange.test.ts`.
 */
import type { DataKey, KeyEncryptionKey, KeyPurpose } from "../../domain/encryption/DataKey.ts"
import * as KeySlot from "../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { KeystoreSlots } from "../../services/encryption/Keystore.ts"

interface Parts {
  /** The newest first; the last is the one that the node has started with. */
  readonly keks: () => ReadonlyArray<KeyEncryptionKey>
  readonly held: (id: KeyId) => DataKey | undefined
  readonly draw: (drawing: {
    readonly clusterId: ClusterId
    readonly purpose: KeyPurpose
    readonly taken: ReadonlySet<KeyId>
  }) => DataKey
}

export const make = ({ draw, held, keks }: Parts): KeystoreSlots => {
  /** Before there were slots all nodes had one KEK: the one that this node has started with. */
  const of = (wrapped: Uint8Array): SlottedDek.Slotted => {
    const known = SlottedDek.read(wrapped)
    if (known !== undefined) return known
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
    wrap: (keys, slots) =>
      keys.map(({ id: keyId, wrapped }) => {
        const dek = held(keyId)
        invariant(dek !== undefined, "a node has unwrapped every DEK of its cluster")
        const before = of(wrapped)
        const isLeft = ({ publicKey }: KeySlot.KeySlot) =>
          slots.every((slot) => slot.publicKey !== publicKey)
        const isExposed = before.isExposed || before.slots.some(isLeft)
        return { keyId, wrapped: SlottedDek.seal({ slots, isExposed }, dek) }
      }),
    probe: (clusterId, taken, slots) => {
      const dek = draw({ clusterId, purpose: "storage", taken })
      const { id, purpose } = dek
      return { id, purpose, clusterId, wrapped: SlottedDek.seal({ slots, isExposed: false }, dek) }
    }
  }
}
