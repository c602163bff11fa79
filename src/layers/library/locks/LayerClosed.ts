/**
 * The error of a waiter that outlives the layer of its locks or elections.
 *
 * Proof: `test/layers/node/ClosedLayers.test.ts`.
 */
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"

/** Has the tag `NodeStopped`, because programs know that tag, and do not retry it on an embedded node. */
export class LayerClosed extends NodeStopped {
  constructor() {
    super({ reason: "it was closed" })
  }

  override get message(): string {
    return "cannot wait for the lock or the election, because its layer was closed; end the caller before the layer, or open a new layer"
  }
}
