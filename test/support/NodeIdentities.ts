/** Deterministic, valid keys for fake members. */
import type { Pin } from "../../src/domain/Ids.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"

const cache = new Map<number, { readonly privateKey: NodeKey.PrivateKey; readonly pin: Pin }>()

/** `id` ranges from 0 to 255. */
export function identityOf(id: number) {
  const privateKey = NodeKey.ofSeed(Buffer.alloc(NodeKey.seedBytes, id))
  const identity = cache.get(id) ?? { privateKey, pin: NodeKey.pinOf(privateKey) }
  cache.set(id, identity)
  return identity
}
