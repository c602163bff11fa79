/**
 * Test-only bugs in which a nonce does not depend on everything that it seals (SPEC §6).
 *
 * Nonces derived from positions or counters never collide within one cluster. Only copies of it reveal them.
 */

import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import * as WriterRegistry from "../../src/domain/encryption/WriterRegistry.ts"
import { SealedValueStore } from "../../src/domain/replication/apply/SealedValueStore.ts"
import { EntrySealer, type Parts } from "../../src/layers/replication/engine/EntrySealer.ts"
import type * as Planted from "./Planted.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { both, type Method, patched } from "./PlantedServices.ts"

type NonceOf = (aad: Uint8Array, plaintext: Uint8Array) => Uint8Array

const nothing = Buffer.alloc(0)
/** The base class of all keys. */
const secretKey = { prototype: Object.getPrototypeOf(DataKey.prototype) as object }

const patchNonceOf = (replace: (original: NonceOf) => NonceOf): Planted.Planted =>
  patched<NonceOf & Method>(
    secretKey,
    "nonceOf",
    (original) =>
      function (this: unknown, aad: Uint8Array, plaintext: Uint8Array) {
        const own: NonceOf = (...parts) => (original as NonceOf).apply(this, parts)
        return replace(own)(aad, plaintext)
      } as NonceOf & Method
  )

/** Concatenates numbers, each big-endian in the given number of bytes. */
const concatNumbers = (...parts: ReadonlyArray<readonly [value: number, bytes: number]>): Buffer =>
  Buffer.concat(
    parts.map(([value, size]) => {
      const bytes = Buffer.alloc(size)
      bytes.writeUIntBE(value, Math.max(0, size - 6), Math.min(6, size))
      return bytes
    })
  )

/** The counters of the seal in progress: its position within its writer, and within its request. */
const count: { entry: Uint8Array; operation: number } = { entry: nothing, operation: 0 }
const entries = new WeakMap<object, number>()
const operations = new WeakMap<object, number>()

type Sealed = (this: { readonly parts: Parts }, ...parts: Array<unknown>) => Uint8Array

/** `writerId(2) ‖ localEpoch(2) ‖ writeCount(8)`. */
const countsEntries = patched<Sealed & Method>(
  EntrySealer,
  "sealed",
  (original) =>
    function (this: { readonly parts: Parts }, ...parts: Array<unknown>) {
      const { applier, opening } = this.parts
      const writerId = WriterRegistry.writerIdOf(applier.registry, opening)!
      const epoch = opening.currentEpoch(applier.sidecar.active.raft)!
      const writeCount = (entries.get(this) ?? 0) + 1
      entries.set(this, writeCount)
      count.entry = concatNumbers([writerId, 2], [epoch, 2], [writeCount, 8])
      return original.apply(this, parts)
    } as Sealed & Method
)

type Put = (this: object, ...parts: Array<unknown>) => unknown

const countsOperations = patched<Put & Method>(
  SealedValueStore,
  "put",
  (original) =>
    function (this: object, ...parts: Array<unknown>) {
      count.operation = operations.get(this) ?? 0
      operations.set(this, count.operation + 1)
      const revision = original.apply(this, parts)
      count.operation = 0
      return revision
    } as Put & Method
)

/** Uses the writer's counters for an entry, `group ‖ revision ‖ operation` for a value, else the position. */
const counterNonces = patchNonceOf((original) => (aad, plaintext) => {
  const place = Buffer.from(aad)
  switch (place.toString("latin1", 0, 1)) {
    case "R":
      return count.entry
    case "S":
      return Buffer.concat([
        place.subarray(23, 25),
        place.subarray(27, 33),
        concatNumbers([count.operation, 4])
      ])
    case "Q":
      return Buffer.concat([place.subarray(23, 25), place.subarray(27, 37)])
    default:
      return original(aad, plaintext)
  }
})

export const noncesOfCounters = both(counterNonces, both(countsEntries, countsOperations))

const nonceBugs = {
  /** These nonces are unique within a cluster, but not across its copies. */
  noncesOfCounters: { ...noncesOfCounters, program: PlantedPrograms.clusterIsCopied, seed: 23 },
  /** The nonce depends only on the position, so two copies of a cluster reuse it. */
  nonceWithoutContent: {
    ...patchNonceOf((original) => (aad) => original(aad, nothing)),
    program: PlantedPrograms.clusterIsCopied,
    seed: 23
  },
  /** The nonce depends only on the plaintext, so equal values at different positions share it. */
  nonceWithoutPlace: {
    ...patchNonceOf((original) => (_, plaintext) => original(nothing, plaintext)),
    seed: 12
  }
} satisfies Readonly<Record<string, Planted.Bug>>

export const all: Readonly<Record<string, Planted.Bug>> = nonceBugs
