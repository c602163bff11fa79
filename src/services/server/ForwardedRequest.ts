/**
 * Whether the current request was forwarded by another node (SPEC §9).
 *
 * The server sets this flag for requests with the forwarding header, and `Forwarding` reads the flag. Such a
 * request is never forwarded again, so it cannot loop between two nodes that each believe the other is the
 * leader. Proof: `test/layers/server/forwarding/Forwarding.test.ts`.
 */
import * as Context from "effect/Context"

export const ForwardedRequest: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/ForwardedRequest",
  { defaultValue: () => false }
)
