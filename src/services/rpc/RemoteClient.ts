/**
 * True while the fiber serves a client on a socket, which can turn to another member. A program that embeds
 * the node cannot, and so waits for a disk that hangs (SPEC §9).
 * Proof: `test/layers/engine/SlowDisks.test.ts`.
 */
import * as Context from "effect/Context"

export const RemoteClient: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/RemoteClient",
  { defaultValue: () => false }
)
