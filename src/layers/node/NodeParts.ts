/**
 * The four parts of a node that a program can replace: the keystore, the quiescence barrier, the wrap flag
 * and the sidecar. A node either uses the defaults of {@link layer}, or requires the parts from the program.
 * The option `parts` replaces some of them in both cases.
 *
 * Two nodes must never share a part, and a reopened node needs new parts too. With a shared wrap flag, a
 * cutover on one node could make the other node reject every write. A shared barrier would count the writes
 * of both nodes. Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Predicate from "effect/Predicate"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../services/encryption/WrapFlag.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import * as QuiescenceBarrierLive from "../encryption/cutover/QuiescenceBarrierLive.ts"
import * as WrapFlagLive from "../encryption/cutover/WrapFlagLive.ts"
import * as KeystoreLive from "../encryption/keys/KeystoreLive.ts"
import * as SidecarLive from "../replication/engine/SidecarLive.ts"

/**
 * The four parts of a node that you can replace. Two nodes must never share a part, and a node that you open
 * again needs new parts.
 */
export type NodeParts = Keystore | QuiescenceBarrier | Sidecar | WrapFlag

/** The default parts. */
export const layer: Layer.Layer<NodeParts, KekUnavailable, Csprng | KekProvider> = Layer.mergeAll(
  KeystoreLive.layer,
  QuiescenceBarrierLive.layer,
  SidecarLive.layer,
  WrapFlagLive.layer
)

/**
 * Layers that replace parts of a node. Each layer is built again whenever a node opens. A layer can require
 * the part that it replaces, and wrap it.
 */
export interface Replacements {
  /** Holds the data keys in memory. */
  readonly keystore?: Layer.Layer<Keystore, KekUnavailable, Csprng | Keystore> | undefined
  /** Blocks writes during the cutover. */
  readonly barrier?: Layer.Layer<QuiescenceBarrier, never, QuiescenceBarrier> | undefined
  /** Reads the replicated encryption state. */
  readonly sidecar?: Layer.Layer<Sidecar, never, Sidecar> | undefined
  /** Says whether new log entries are encrypted. */
  readonly wrapFlag?: Layer.Layer<WrapFlag, never, WrapFlag> | undefined
}

export interface Options {
  readonly parts?: Replacements | undefined
  readonly beginSealed?: boolean | undefined
}

export const isReplacements = (parts: unknown): boolean =>
  Predicate.isObject(parts) &&
  !Layer.isLayer(parts) &&
  Object.entries(parts).every(
    ([name, part]) =>
      ["keystore", "barrier", "sidecar", "wrapFlag"].includes(name) &&
      (part === undefined || Layer.isLayer(part))
  )

/** Provides the parts that the option `parts` names, over the parts that this layer is given. */
export const replaced = ({
  beginSealed,
  parts
}: Options): Layer.Layer<never, KekUnavailable, Csprng | NodeParts> =>
  Layer.suspend(() =>
    Layer.mergeAll(
      parts?.keystore?.pipe(
        Layer.tap((built) => (beginSealed ? requireKek(built) : Effect.void))
      ) ?? Layer.empty,
      parts?.barrier ?? Layer.empty,
      parts?.sidecar ?? Layer.empty,
      parts?.wrapFlag ?? Layer.empty
      // A replacement may be built from a default layer, and must not get the instance that it replaces.
    ).pipe(Layer.fresh)
  )

const requireKek = (built: Context.Context<Keystore>): Effect.Effect<void, KekUnavailable> =>
  Context.get(built, Keystore).hasKek
    ? Effect.void
    : Effect.fail(new KekUnavailable({ source: "the keystore", reason: "notConfigured" }))

/** The default parts, except for those that the option `parts` replaces. */
export const layerOf = (options: Options): typeof layer =>
  Layer.provideMerge(replaced(options), layer)

/**
 * Every part that any node in this process has used. A part stays in the set after its node closes, because
 * the part still holds that node's state and must not be reused.
 */
const usedParts = new WeakSet<object>()

const claimParts = Effect.gen(function* () {
  const parts = [yield* Keystore, yield* QuiescenceBarrier, yield* Sidecar, yield* WrapFlag]
  for (const [at, part] of parts.entries()) {
    invariant(
      !usedParts.has(part),
      `each node needs a ${names[at]} of its own, but this ${names[at]} has been used before. Build a new one each time you open a node. If the program has several nodes, use Layer.fresh`
    )
  }
  for (const part of parts) usedParts.add(part)
})

/** The names of the parts, in the same order as `parts` in `claimParts`. */
const names = ["keystore", "quiescence barrier", "sidecar", "wrap flag"] as const

/** Fails if another node has already used one of the parts. Each node builds this layer first. */
export const ownParts: Layer.Layer<never, never, NodeParts> = Layer.effectDiscard(claimParts)
