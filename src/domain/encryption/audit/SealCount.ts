/**
 * Counts how many items are plaintext, and which data keys the sealed items need (SPEC §18).
 *
 * If it is uncertain whether an item is sealed, the item is never counted as sealed.
 * Proof: `test/domain/encryption/audit/StateAudit.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as Ids from "../../Ids.ts"
import type { KeyPurpose } from "../DataKey.ts"
import type { SidecarState } from "../SidecarState.ts"

export const SealCount = Schema.Struct({
  clearCount: Schema.Int,
  /**
   * Items that are damaged or refer to an unknown data key. The audit cannot tell whether they are sealed.
   */
  unreadableCount: Schema.Int,
  /** The count for each data key, ascending by key id. */
  sealed: Schema.Array(Schema.Struct({ keyId: Ids.KeyId, count: Schema.Int }))
})
export type SealCount = typeof SealCount.Type

/**
 * A mutable object that accumulates a `SealCount`. It keeps one counter per data key, and a cluster has at
 * most 1,024 data keys.
 */
export class SealCounter {
  private clearCount = 0
  private unreadableCount = 0
  private readonly sealed = new Map<Ids.KeyId, number>()
  private readonly knownKeyIds: ReadonlySet<Ids.KeyId>

  /**
   * Creates a counter that accepts only the cluster's data keys for `purpose`. An item under any other key
   * counts as unreadable.
   */
  constructor({ keys }: Pick<SidecarState, "keys">, purpose: KeyPurpose) {
    this.knownKeyIds = new Set(keys.filter((key) => key.purpose === purpose).map(({ id }) => id))
  }

  clear(): void {
    this.clearCount += 1
  }

  unreadable(): void {
    this.unreadableCount += 1
  }

  /**
   * Counts an item as sealed under `keyId`, or as unreadable if that data key is unknown.
   *
   * With `isNew`, every key id except 0 counts as known. Pass `isNew` for a log entry that is not applied
   * yet. Such an entry may use a data key that the applied state does not have yet.
   */
  sealedUnder(keyId: Ids.KeyId, isNew = false): void {
    if (keyId === 0 || !(isNew || this.knownKeyIds.has(keyId))) this.unreadable()
    else this.sealed.set(keyId, (this.sealed.get(keyId) ?? 0) + 1)
  }

  get count(): SealCount {
    const { clearCount, unreadableCount } = this
    const sealed = [...this.sealed].map(([keyId, count]) => ({ keyId, count }))
    return { clearCount, unreadableCount, sealed: sealed.toSorted((a, b) => a.keyId - b.keyId) }
  }
}
