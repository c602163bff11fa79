/** The node under test: the same layer as in `sealog serve`, with a fixed KEK that all processes share. */
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { KeyEncryptionKey } from "../../src/domain/encryption/DataKey.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as KekProviderMemory from "../../src/layers/encryption/KekProviderMemory.ts"
import * as Node from "../../src/layers/node/Node.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { identityOf } from "../support/NodeIdentities.ts"

/** The start of every key that a client writes. */
export const keyPrefix = "customer-"

/** Returns the 32 key bytes in a new buffer. */
const kekBytes = () => Buffer.alloc(32, 7)

export const kek = () => new KeyEncryptionKey(kekBytes())

export const layer = (directory: string) =>
  Node.layer({ directory, nodeName: "n1" as NodeName }).pipe(
    Layer.provide(KekProviderMemory.layer({ bytes: kekBytes() })),
    // The node needs a pin to raise its level.
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(1))),
    Layer.provide(Logger.layer([]))
  )
