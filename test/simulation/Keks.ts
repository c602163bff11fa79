/** The KEKs of simulated clusters, and the sources from which nodes load them. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { KeyEncryptionKey } from "../../src/domain/encryption/DataKey.ts"
import * as KekProviderNone from "../../src/layers/encryption/keys/KekProviderNone.ts"
import { KekProvider } from "../../src/services/encryption/KekProvider.ts"
import { kekValue } from "../support/MemoryNode.ts"
import * as PrefixEncryption from "./PrefixEncryption.ts"
import type { SimulatedDisk } from "./SimulatedDisk.ts"

const next = kekValue + 1

/** The fill byte of each KEK that a cluster can have, newest first. */
export const values: ReadonlyArray<number> = [next, kekValue]
/** The KEKs that all simulated clusters share. */
export const keks: ReadonlyArray<KeyEncryptionKey> = values.map(PrefixEncryption.kekOf)

export const sourceOf = (value: () => number): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source: "the simulator",
    load: Effect.sync(() => PrefixEncryption.kekOf(value()))
  })

/** Provides each KEK in turn, for a node that runs from a copy whose KEK is unknown. */
export const anyOf = (order = values): Layer.Layer<KekProvider> => {
  let loadCount = 0
  return sourceOf(() => order[loadCount++ % order.length]!)
}

export const kekOf = (value: number): KeyEncryptionKey => keks[values.indexOf(value)]!

/** Returns the node's KEK provider. No two nodes get the same wrong KEK. */
export function providerOf(
  { kek, name }: { readonly kek: string; readonly name: string },
  { kekSource }: SimulatedDisk
): Layer.Layer<KekProvider> {
  if (kek === "missing") return KekProviderNone.layer
  if (kek === "wrong") return sourceOf(() => 100 + Number(name.slice(1)))
  const read = Effect.sync(() => kekOf(kekSource.value))
  return Layer.succeed(KekProvider, {
    source: "the simulator",
    load: Effect.suspend(() =>
      kekSource.millis === 0 ? read : Effect.delay(read, kekSource.millis)
    )
  })
}
