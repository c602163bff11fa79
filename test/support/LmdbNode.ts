/**
 * The node of `sealog serve` on one directory, with no peers and no client port. It begins in plaintext by
 * default, and requires a KEK provider.
 */
import * as Effect from "effect/Effect"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import * as Node from "../../src/layers/node/Node.ts"

type Options = Omit<Node.MemberOptions<never>, keyof Node.Peering<never>>

export const lmdbNode = (options: Options) =>
  Node.layerPeer({
    beginSealed: false,
    ...options,
    admission: AdmissionAlone.layer(),
    address: { given: undefined },
    clientEndpoint: Effect.succeed(undefined)
  })
