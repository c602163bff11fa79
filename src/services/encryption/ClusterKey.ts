/**
 * The key by which clients know the cluster, whichever of its nodes they talk to (SPEC §21).
 *
 * Made of a data key, which every member has and nobody else: so it is never stored, sent or replicated.
 */
import * as Context from "effect/Context"
import type { KeyId } from "../../domain/Ids.ts"
import type { PrivateKey } from "../../domain/peer/NodeKey.ts"

export class ClusterKey extends Context.Service<
  ClusterKey,
  {
    /** `undefined` before there are data keys. The same object as long as it is the same key. */
    readonly current: () => PrivateKey | undefined
    /**
     * With the keys that clients may know from before a renewal: these clients are served until they have new
     * files, which does not help anybody who has stolen such a key.
     */
    readonly all: () => ReadonlyArray<PrivateKey>
    /** The DEK behind the key that a client asks for by this name. `undefined`: the cluster has none. */
    readonly keyIdOf: (hostName: string) => KeyId | undefined
  }
>()("sealog/ClusterKey") {}
