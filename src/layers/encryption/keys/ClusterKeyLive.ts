/**
 * Provides the cluster key, with which nodes prove to clients that they belong to the cluster. The cluster
 * key is initially derived from the first storage data key. Rotating a data key does not change the cluster
 * key, so the fingerprint in access files stays valid. Renewal is a separate step, which derives a new
 * cluster key from a newer storage data key (SPEC §21).
 *
 * Proof: `test/layers/membership/AccessAdmin.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { DataKey } from "../../../domain/encryption/DataKey.ts"
import type { KeyId } from "../../../domain/Ids.ts"
import * as ClusterKeyId from "../../../domain/membership/members/ClusterKeyId.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"

const use = "sealog/clients"

/** Returns the cluster key that belongs to a storage data key. */
export function derive(dek: DataKey): NodeKey.PrivateKey {
  const seed = dek.derived(use).material.export()
  const key = NodeKey.ofSeed(seed)
  seed.fill(0)
  return key
}

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const derivedKeys = new Map<KeyId, NodeKey.PrivateKey>()
  const hostNames = new Map<KeyId, string>()
  const deriveKey = (keyId: KeyId): NodeKey.PrivateKey | undefined => {
    const cached = derivedKeys.get(keyId)
    if (cached !== undefined) return cached
    const dek = keystore.get(keyId)
    if (dek === undefined) return undefined
    const key = derive(dek)
    derivedKeys.set(keyId, key)
    return key
  }
  const hostNameOf = (keyId: KeyId): string | undefined => {
    const cached = hostNames.get(keyId)
    const key = cached === undefined ? deriveKey(keyId) : undefined
    if (key !== undefined) hostNames.set(keyId, NodeKey.hostNameOf(NodeKey.pinOf(key)))
    return hostNames.get(keyId)
  }
  return ClusterKey.of({
    current: () => {
      const keyId = ClusterKeyId.clusterKeyIdOf(applied.members, sidecar.state())
      return keyId === undefined ? undefined : deriveKey(keyId)
    },
    all: () => ClusterKeyId.storageKeysOf(sidecar.state()).flatMap(({ id }) => deriveKey(id) ?? []),
    keyIdOf: (hostName) =>
      ClusterKeyId.storageKeysOf(sidecar.state()).find(({ id }) => hostNameOf(id) === hostName)?.id
  })
})

export const layer: Layer.Layer<ClusterKey, never, AppliedState | Keystore | Sidecar> =
  Layer.effect(ClusterKey, make)
