/**
 * The name of this node, for errors that are read somewhere else: a request is answered by a leader that
 * its client has not chosen, and a log may be of several nodes (SPEC §8).
 *
 * Nothing decides by it; `undefined` where only a part of a node is built, as tests do.
 * Proof: `test/layers/node/ErrorsNameTheNode.test.ts`.
 */
import * as Context from "effect/Context"
import type { NodeName } from "../../domain/Ids.ts"

export const OwnName: Context.Reference<NodeName | undefined> = Context.Reference<
  NodeName | undefined
>("sealog/OwnName", { defaultValue: () => undefined })
