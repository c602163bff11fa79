/** The node under test: the same layer as in `sealog serve`, with a fixed KEK that all processes share. */

import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { KeyEncryptionKey } from "../../src/domain/encryption/DataKey.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as KekProviderMemory from "../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as CsprngNode from "../../src/layers/node/CsprngNode.ts"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import * as Node from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as TransportNone from "../../src/layers/replication/peer/TransportNone.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { heldAt } from "../support/MemoryNode.ts"
import { identityOf } from "../support/NodeIdentities.ts"

/** The start of every key that a client writes. */
export const keyPrefix = "customer-"

/** Returns the 32 key bytes in a new buffer. */
const kekBytes = () => Buffer.alloc(32, 7)

export const kek = () => new KeyEncryptionKey(kekBytes())

const nodeName = "n1" as NodeName

/** With a `level`, the node begins and stays at that level. */
export const layer = (directory: string, level?: number) =>
  Node.replicaKv({ nodeName }).pipe(
    Layer.provideMerge(Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(Node.stores({ directory })),
    Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeConfigLive.layer())),
    Node.isolatedAs({ nodeName, beginSealed: false }),
    Layer.provide(KekProviderMemory.layer({ bytes: kekBytes() })),
    // Every level above the first needs a pin.
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(1))),
    Layer.provide(heldAt(level)),
    Layer.provide(Logger.layer([]))
  )
