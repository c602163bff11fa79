/**
 * The four parts of a node that another one may stand in for: its keystore, its quiescence barrier, its
 * wrap flag and its sidecar. A node has those of {@link layer}, or requires them and is handed others.
 *
 * What must never happen: two nodes, or two openings of one, that share a part. The flag of one would have
 * the log of the other refuse every write, and the barrier of one would count the writes of the other.
 * Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"
import { invariant } from "../../domain/Invariant.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { WrapFlag } from "../../services/cutover/WrapFlag.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import * as QuiescenceBarrierLive from "../cutover/QuiescenceBarrierLive.ts"
import * as WrapFlagLive from "../cutover/WrapFlagLive.ts"
import * as KeystoreLive from "../encryption/KeystoreLive.ts"
import * as SidecarLive from "../engine/SidecarLive.ts"

export type NodeParts = Keystore | QuiescenceBarrier | Sidecar | WrapFlag

/** What a node has unless it is handed others. */
export const layer: Layer.Layer<NodeParts, KekUnavailable, Csprng | KekProvider> = Layer.mergeAll(
  KeystoreLive.layer,
  QuiescenceBarrierLive.layer,
  SidecarLive.layer,
  WrapFlagLive.layer
)

/** Parts that belong to a node already, also one that is closed: what they hold is of that opening. */
const taken = new WeakSet<object>()

const take = Effect.gen(function* () {
  const parts = [yield* Keystore, yield* QuiescenceBarrier, yield* Sidecar, yield* WrapFlag]
  for (const [at, part] of parts.entries()) {
    invariant(
      !taken.has(part),
      `each opening of a node has a ${names[at]} of its own: build its layer anew, with Layer.fresh for a second node of one program`
    )
  }
  for (const part of parts) taken.add(part)
})

/** In the order in which they are taken. */
const names = ["keystore", "quiescence barrier", "sidecar", "wrap flag"] as const

/** Built first by each node; it does not start with a part that belongs to another one. */
export const ownParts: Layer.Layer<never, never, NodeParts> = Layer.effectDiscard(take)
