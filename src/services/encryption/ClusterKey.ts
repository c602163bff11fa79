/**
 * The cluster key, with which every node identifies the cluster to clients (SPEC §21).
 *
 * It is derived from a data key, which only the members have, so it is never stored, sent or replicated.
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
     * Returns the current key and the keys from before a renewal. Clients that use an old key are served
     * until they have new access files, which gives no advantage to an attacker who has stolen that key.
     */
    readonly all: () => ReadonlyArray<PrivateKey>
    /** Returns the data key behind the cluster key that a client requests by this host name, if any. */
    readonly keyIdOf: (hostName: string) => KeyId | undefined
  }
>()("sealog/ClusterKey") {}
