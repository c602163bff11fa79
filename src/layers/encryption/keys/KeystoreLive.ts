/**
 * The keystore: an in-memory map of the data keys that the KEK has unwrapped (SPEC §4).
 *
 * Unwrapping verifies a data key's id, purpose and cluster. A key that fails this check is not kept. When the
 * keystore generates a key, it discards the plaintext bytes once the key is wrapped.
 * Proof: `test/layers/encryption/keys/Keystore.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { KeyProof } from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import type { AskedKey } from "../../../domain/encryption/capability/Challenge.ts"
import * as Proof from "../../../domain/encryption/capability/Proof.ts"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import { DataKey, keyBytes } from "../../../domain/encryption/DataKey.ts"
import { KekMismatch, KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import * as WrappedDek from "../../../domain/encryption/WrappedDek.ts"
import type { KeyId } from "../../../domain/Ids.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { type FileKey, Keystore } from "../../../services/encryption/Keystore.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { OwnName } from "../../../services/node/OwnName.ts"
import * as HeldKeks from "./HeldKeks.ts"
import * as KekInDirectory from "./KekInDirectory.ts"
import * as KekSourceCheck from "./KekSourceCheck.ts"
import * as KeystoreSlots from "./KeystoreSlots.ts"
import * as ZeroKek from "./ZeroKek.ts"

const proofsOf = (keys: ReadonlyArray<DataKey>, subject: Proof.Subject): ReadonlyArray<KeyProof> =>
  keys.map((key) => ({ keyId: key.id, proof: Proof.prove(key, subject) }))

const make = Effect.gen(function* () {
  const provider = yield* KekProvider
  const nodeName = yield* OwnName
  const owner = nodeName === undefined ? {} : { nodeName }
  const owned = (failure: KekUnavailable) => new KekUnavailable({ ...failure, ...owner })
  const keks = yield* Effect.mapError(HeldKeks.make(provider), owned)
  const first = keks.all().at(-1)
  const hasKek = first !== undefined
  yield* ZeroKek.warn(provider, keks.all()[0])
  const keys = new Map<KeyId, DataKey>()
  yield* Effect.addFinalizer(() => Effect.sync(() => keys.clear()))
  const origin = { source: provider.source, ...owner }
  const noKek = new KekUnavailable({ ...origin, reason: "notConfigured" })

  /** Returns the requested keys that the keystore holds or can unwrap, without adding any to the keystore. */
  const usableKeys = (
    requested: ReadonlyArray<AskedKey>
  ): Effect.Effect<ReadonlyArray<DataKey>> => {
    const held = requested.flatMap(({ id, purpose }) => {
      const key = keys.get(id)
      return key?.purpose === purpose ? [key] : []
    })
    const others = requested.filter(({ id }) => !keys.has(id))
    // Without slots, this node wraps new data keys and backups with its start-up KEK. So no later KEK counts.
    if (others.every(({ wrapped }) => SlottedDek.read(wrapped) === undefined)) {
      return Effect.sync(() => [
        ...held,
        ...HeldKeks.unwrapAll(keks.all().slice(-1), others).unwrapped
      ])
    }
    return Effect.map(keks.unwrap(others), ({ unwrapped }) => [...held, ...unwrapped])
  }
  /** The leader has just answered its own probe, so it does not wait for the source a second time. */
  const verifyingKeys: typeof usableKeys = (requested) =>
    SourceProbe.isProbe(requested)
      ? Effect.sync(() => HeldKeks.unwrapAll(keks.all(), requested).unwrapped)
      : usableKeys(requested)
  const { bytes } = yield* Csprng
  /** Generates a data key whose id is neither 0 nor already taken (SPEC §4). */
  const draw = ({ clusterId, purpose, taken: takenIds }: Drawing): DataKey => {
    for (;;) {
      const id = bytes(4).readUInt32BE() as KeyId
      if (id !== 0 && !takenIds.has(id)) {
        return new DataKey({ id, purpose, clusterId }, bytes(keyBytes))
      }
    }
  }
  /** A probe has judged the source, and each further load may cost a prompt or an attempt at a PIN. */
  let isProbed = false
  const drawWrapped = Effect.fnUntraced(function* ({
    beside,
    isFirst,
    ...drawing
  }: Drawing): Effect.fn.Return<FileKey, KekUnavailable> {
    if (!hasKek) return yield* noKek
    if (isFirst) {
      yield* ZeroKek.refuse(first, origin)
      if (!isProbed) yield* Effect.mapError(KekSourceCheck.requireUnchanged(provider, keks), owned)
    }
    const key = draw(drawing)
    const slots = beside && SlottedDek.read(beside)?.slots
    const wrapped =
      slots === undefined
        ? WrappedDek.wrap(first, key)
        : SlottedDek.seal({ slots, isExposed: false }, key)
    return { key, wrapped }
  })

  const checkSource = KekSourceCheck.make(provider, keks)
  return Keystore.of({
    ...(checkSource && { checkSource }),
    ...(hasKek && { checkDirectory: (path) => KekInDirectory.refuse(first, path, origin) }),
    hasKek,
    encryption: hasKek ? "ready" : provider.isOff === true ? "off" : "withoutKek",
    get: (keyId) => keys.get(keyId),
    unwrap: (rows) =>
      Effect.gen(function* () {
        if (!hasKek) {
          const detail = "the data is encrypted, and a new KEK cannot open it"
          return yield* new KekUnavailable({ ...noKek, detail })
        }
        const { mismatched: keyIds, unwrapped } = yield* keks.unwrap(rows)
        if (keyIds.length > 0) return yield* new KekMismatch({ keyIds, ...owner })
        for (const key of unwrapped) keys.set(key.id, key)
      }),
    forget: (keyId) => void keys.delete(keyId),
    slots: KeystoreSlots.make({ keks: keks.all, held: (id) => keys.get(id), draw }),
    prove: (subject, requested) =>
      Effect.map(usableKeys(requested), (dataKeys) => proofsOf(dataKeys, subject)),
    proveFromSource: (subject, requested) =>
      Effect.map(keks.unwrapFromSource(requested), ({ unwrapped }) => {
        isProbed = true
        return proofsOf(unwrapped, subject)
      }),
    proven: (subject, requested, proofs) =>
      Effect.map(verifyingKeys(requested), (dataKeys) => {
        const isProven = (key: DataKey) =>
          proofs.some(({ keyId, proof }) => keyId === key.id && Proof.isProof(key, subject, proof))
        return new Set(dataKeys.filter(isProven).map(({ id }) => id))
      }),
    drawFileKey: (clusterId, beside) =>
      drawWrapped({ purpose: "storage", clusterId, taken: new Set(), ...(beside && { beside }) }),
    proveFile: (provable, wrapped) =>
      Effect.map(keks.opening(wrapped), (openingKeks) =>
        openingKeks.map((kek) => SnapshotProof.prove(SnapshotProof.keyOf(kek), provable))
      ),
    draw: (options) =>
      Effect.map(drawWrapped(options), ({ key, wrapped }) => ({ keyId: key.id, wrapped }))
  })
})

type Drawing = Parameters<Keystore["Service"]["draw"]>[0]

/**
 * Provides the default keystore, which unwraps data keys with the KEK of your `KekProvider`. Fails with
 * `KekUnavailable` if a KEK source is configured but unusable.
 */
export const layer: Layer.Layer<Keystore, KekUnavailable, Csprng | KekProvider> = Layer.effect(
  Keystore,
  make
)
