/**
 * A keystore that has the {@link Vault} create and unwrap its data keys. The process therefore holds no
 * key-encryption key, and the node needs no `KekProvider`.
 *
 * The `Keystore` service documents the guarantees that an implementation must provide.
 */
import { randomInt } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { CapabilityProof, DataKey, type DataKeyIdentity, Keystore } from "../../src/extend.ts"
import { KekMismatch, KeyId } from "../../src/index.ts"
import { Vault } from "./Vault.ts"

type Sealed = DataKeyIdentity & { readonly wrapped: Uint8Array }

/** The vault unwraps a key only under its original label, so one key cannot be substituted for another. */
const labelOf = ({ clusterId, id, purpose }: DataKeyIdentity) => `${clusterId}/${purpose}/${id}`

const make = Effect.gen(function* () {
  const vault = yield* Vault
  const keys = new Map<KeyId, DataKey>()
  yield* Effect.addFinalizer(() => Effect.sync(() => keys.clear()))

  /** `DataKey` needs a buffer of its own, and zeroes that buffer after it has taken the bytes. */
  const unwrapKey = (key: Sealed) =>
    vault.openKey(labelOf(key), key.wrapped).pipe(
      Effect.map((bytes) => new DataKey(key, Uint8Array.from(bytes))),
      Effect.mapError(() => key)
    )
  /** Returns the keys that are loaded or can be unwrapped. Keys unwrapped here are not kept. */
  const usableKeys = (rows: ReadonlyArray<Sealed>) =>
    Effect.map(
      Effect.forEach(rows, (key) => {
        const loadedKey = keys.get(key.id)
        return Effect.option(loadedKey === undefined ? unwrapKey(key) : Effect.succeed(loadedKey))
      }),
      (results) => results.flatMap((key) => (key._tag === "Some" ? [key.value] : []))
    )
  const createKey = Effect.fnUntraced(function* (identity: DataKeyIdentity) {
    const { bytes, sealed } = yield* vault.createKey(labelOf(identity))
    return { key: new DataKey(identity, Uint8Array.from(bytes)), wrapped: sealed }
  })
  const newId = (usedIds: ReadonlySet<KeyId>): KeyId => {
    const id = KeyId.make(randomInt(1, 2 ** 32))
    return usedIds.has(id) ? newId(usedIds) : id
  }

  return Keystore.of({
    hasKek: true,
    encryption: "ready",
    get: (keyId) => keys.get(keyId),
    unwrap: Effect.fnUntraced(function* (rows) {
      const [dataKeys, failures] = yield* Effect.partition(rows, unwrapKey)
      if (failures.length > 0)
        return yield* new KekMismatch({ keyIds: failures.map(({ id }) => id) })
      for (const key of dataKeys) keys.set(key.id, key)
    }),
    prove: (subject, rows) =>
      Effect.map(usableKeys(rows), (dataKeys) =>
        dataKeys.map((key) => ({ keyId: key.id, proof: CapabilityProof.prove(key, subject) }))
      ),
    proven: (subject, rows, proofs) =>
      Effect.map(usableKeys(rows), (dataKeys) => {
        const isRight = (key: DataKey) =>
          proofs.some(
            ({ keyId, proof }) => keyId === key.id && CapabilityProof.isProof(key, subject, proof)
          )
        return new Set(dataKeys.filter(isRight).map(({ id }) => id))
      }),
    draw: ({ clusterId, purpose, taken }) =>
      Effect.map(createKey({ clusterId, purpose, id: newId(taken) }), ({ key, wrapped }) => ({
        keyId: key.id,
        wrapped
      })),
    drawFileKey: (clusterId) => createKey({ clusterId, purpose: "storage", id: newId(new Set()) })
  })
})

export const layer: Layer.Layer<Keystore, never, Vault> = Layer.effect(Keystore, make)
