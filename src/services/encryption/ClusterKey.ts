/**
 * The cluster key. Every node uses it to prove the cluster's identity to clients (SPEC §21).
 *
 * Each member derives the cluster key from a data key, so the cluster key is never stored or sent.
 */
import * as Context from "effect/Context"
import type { KeyId } from "../../domain/Ids.ts"
import type { PrivateKey } from "../../domain/replication/peer/NodeKey.ts"

export class ClusterKey extends Context.Service<
  ClusterKey,
  {
    /**
     * Returns the current cluster key, or `undefined` if there are no data keys yet. Every call returns the
     * same object until the cluster key changes.
     */
    readonly current: () => PrivateKey | undefined
    /**
     * Returns the current cluster key and all earlier cluster keys. If a client's access file has an old
     * fingerprint, the node presents the matching old key.
     *
     * Presenting an old key adds no risk. Suppose that the key was stolen. The client already trusts that
     * key, so the thief can deceive the client whether or not the nodes present the key.
     */
    readonly all: () => ReadonlyArray<PrivateKey>
    /**
     * Returns the id of the data key behind the cluster key that `hostName` selects, or `undefined` if no key
     * matches. `hostName` is the TLS server name, which a client sends to ask for a particular cluster key.
     */
    readonly keyIdOf: (hostName: string) => KeyId | undefined
  }
>()("sealog/ClusterKey") {}
