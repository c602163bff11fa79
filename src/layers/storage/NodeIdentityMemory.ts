/**
 * Provides the private key of an in-memory node that runs alone. The key is derived from the node's name, so
 * it is not secret. That is safe because the node has no peers.
 *
 * Proof: `test/layers/encryption/cleanup/Rewriter.test.ts`.
 */
import { createHash } from "node:crypto"
import * as Layer from "effect/Layer"
import type { NodeName } from "../../domain/Ids.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"

export const layer = ({ nodeName }: { readonly nodeName: NodeName }): Layer.Layer<NodeIdentity> =>
  Layer.sync(NodeIdentity, () => {
    const privateKey = NodeKey.ofSeed(createHash("sha256").update(nodeName).digest())
    return { privateKey, pin: NodeKey.pinOf(privateKey) }
  })
