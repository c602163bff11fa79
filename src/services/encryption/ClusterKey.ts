/**
 * The cluster key. Every node uses it to prove the cluster's identity to clients (SPEC §21).
 *
 * Each member derives the cluster key from a data key, so the cluster key is never stored or sent.
 */
import * as Context from "effect/Context"
import type { KeyId } from "../../domain/Ids.ts"
import type { PrivateKey } from "../../domain/peer/NodeKey.ts"

export class ClusterKey extends Context.Service<
  ClusterKey,
  {
    /** Returns `undefined` until there are data keys. Returns the same object until the key changes. */
    readonly current: () => PrivateKey | undefined
    /**
     * Returns the current cluster key and all earlier ones. Clients that use an old key are served until they
     * have new access files. Serving them does not help an attacker who has stolen the old key.
     */
    readonly all: () => ReadonlyArray<PrivateKey>
    /** Clients select a cluster key by host name. Returns the id of that cluster key's data key, if any. */
    readonly keyIdOf: (hostName: string) => KeyId | undefined
  }
>()("sealog/ClusterKey") {}
