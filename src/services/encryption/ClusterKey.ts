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
     * Returns the current cluster key and all earlier cluster keys. Nodes still serve clients that expect an
     * old key, until those clients have new access files. This gives no advantage to an attacker who has
     * stolen the old key.
     */
    readonly all: () => ReadonlyArray<PrivateKey>
    /**
     * Returns the id of the data key from which a cluster key is derived, if any. `hostName` is the name by
     * which a client selects that cluster key.
     */
    readonly keyIdOf: (hostName: string) => KeyId | undefined
  }
>()("sealog/ClusterKey") {}
