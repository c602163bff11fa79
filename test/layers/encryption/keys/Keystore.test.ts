/**
 * SPEC §4: DEKs are generated, wrapped and unwrapped, all or none. Also tests faults of an embedder's KEK.
 */
import { createCipheriv } from "node:crypto"
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { KeyEncryptionKey, type KeyPurpose } from "../../../../src/domain/encryption/DataKey.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LogIndex,
  NodeName
} from "../../../../src/domain/Ids.ts"
import * as KekProviderMemory from "../../../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { Csprng } from "../../../../src/services/node/Csprng.ts"
import { OwnName } from "../../../../src/services/node/OwnName.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { csprng, kek as memoryKek } from "../../../support/MemoryNode.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const clusterId = "0123456789abcdef0123456789abcdef" as ClusterId
const ids = (...numbers: ReadonlyArray<number>) => new Set(numbers as ReadonlyArray<KeyId>)

const kekOf = (value: number) => new KeyEncryptionKey(Buffer.alloc(32, value))
const slotOf = (value: number) =>
  ({ name: `kek${value}`, kind: "node", publicKey: kekOf(value).slotKey }) as const
const subject = {
  nonce: Buffer.alloc(32),
  clusterId,
  nodeName: "n1" as NodeName,
  incarnation: "1".repeat(32) as Incarnation
}

interface Options {
  readonly random?: Layer.Layer<Csprng>
  readonly kek?: Layer.Layer<KekProvider>
}

/** The layer is fresh, because tests open several keystores at once. */
const keystore = ({ kek = memoryKek(), random = csprng(1) }: Options = {}) =>
  Layer.fresh(KeystoreLive.layer).pipe(Layer.provide([random, kek]))

/** Each request for 4 random bytes returns the next of these ids. All other bytes come from a seed. */
const idsInTurn = (...drawn: ReadonlyArray<number>) => {
  const remaining = [...drawn]
  const numbers = seededNumbers(3)
  return Layer.succeed(Csprng, {
    bytes: (size) => {
      const bytes = Buffer.allocUnsafeSlow(size)
      for (let at = 0; at < size; at++) bytes[at] = numbers.below(256)
      const next = size === 4 ? remaining.shift() : undefined
      if (next !== undefined) bytes.writeUInt32BE(next)
      return bytes
    }
  })
}

const draw = (options?: { readonly purpose?: KeyPurpose; readonly taken?: ReadonlySet<KeyId> }) =>
  Effect.flatMap(Keystore, (store) =>
    store.draw({
      purpose: options?.purpose ?? "raft",
      clusterId,
      taken: options?.taken ?? ids()
    })
  )

/** Returns the row that a generated key becomes after it has passed through the log. */
const row = (
  { keyId, wrapped }: { readonly keyId: KeyId; readonly wrapped: Uint8Array },
  purpose: KeyPurpose = "raft"
) => ({ id: keyId, purpose, clusterId, wrapped, createdIndex: 1 as LogIndex })

describe("a KEK from a program's own provider", () => {
  const refusalOf = (kek: Layer.Layer<KekProvider>) =>
    Effect.flip(Effect.provide(Keystore, keystore({ kek })))

  it.effect("fails the start with KekUnavailable if it has the wrong size", () =>
    Effect.gen(function* () {
      const inMemory = KekProviderMemory.layer({ bytes: new Uint8Array(31) })
      expect(yield* refusalOf(inMemory)).toMatchObject({
        _tag: "KekUnavailable",
        source: "memory",
        reason: "wrongSize"
      })
      const source = "kms://keys/ledger"
      const own = Layer.succeed(KekProvider, {
        source,
        load: Effect.map(
          Effect.succeed("c2hvcnQ="),
          (text) => new KeyEncryptionKey(Buffer.from(text, "base64"))
        )
      })
      expect(yield* refusalOf(own)).toMatchObject({
        _tag: "KekUnavailable",
        source,
        reason: "wrongSize",
        detail: "5 bytes"
      })
    })
  )

  it.effect("fails the start with the provider's own defect if loading it dies", () =>
    Effect.gen(function* () {
      const bug = new Error("not a key at all")
      const broken = Layer.succeed(KekProvider, { source: "kms", load: Effect.die(bug) })
      const exit = yield* Effect.exit(Effect.provide(Keystore, keystore({ kek: broken })))
      expect(exit).toEqual(Exit.die(bug))
    })
  )
})

describe("generating a DEK with Keystore.draw (SPEC §4)", () => {
  it.effect("never returns key id 0, or an id that is in use", () =>
    Effect.gen(function* () {
      expect((yield* draw({ taken: ids(7, 0xffffffff) })).keyId).toBe(9)
    }).pipe(Effect.provide(keystore({ random: idsInTurn(0, 7, 0xffffffff, 0, 7, 9) })))
  )

  it.effect("does not add the DEK to the keystore until it is passed to `unwrap`", () =>
    Effect.gen(function* () {
      const store = yield* Keystore
      const drawn = yield* draw({ purpose: "storage" })
      expect(store.get(drawn.keyId)).toBeUndefined()
      yield* store.unwrap([row(drawn, "storage")])
      const key = store.get(drawn.keyId)!
      expect(key).toMatchObject({ id: drawn.keyId, purpose: "storage", clusterId })
      const cipher = createCipheriv("aes-256-gcm", key.material, Buffer.alloc(12))
      expect(Buffer.concat([cipher.update("text"), cipher.final()])).toHaveLength(4)
      expect(inspect(key)).toBe("<redacted>")
    }).pipe(Effect.provide(keystore()))
  )

  it.effect("returns different key material, and different wrapped bytes, on every call", () =>
    Effect.gen(function* () {
      const store = yield* Keystore
      const drawn = yield* Effect.all(Array.from({ length: 20 }, () => draw()))
      yield* store.unwrap(drawn.map((key) => row(key)))
      const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex")
      expect(new Set(drawn.map(({ wrapped }) => hex(wrapped))).size).toBe(20)
      const material = drawn.map(({ keyId }) => hex(store.get(keyId)!.material.export()))
      expect(new Set(material).size).toBe(20)
      for (const [at, { wrapped }] of drawn.entries()) {
        expect(hex(wrapped)).not.toContain(material[at]!)
      }
    }).pipe(Effect.provide(keystore()))
  )
})

describe("Keystore.unwrap (SPEC §4)", () => {
  it.effect(
    "stores none of the given DEKs if any cannot be unwrapped, and lists the failed key ids in its error",
    () =>
      Effect.gen(function* () {
        const store = yield* Keystore
        const [good, damaged, moved, last] = [
          yield* draw(),
          yield* draw(),
          yield* draw(),
          yield* draw()
        ]
        const changed = Buffer.from(damaged.wrapped)
        changed[changed.length - 1]! ^= 1
        const rows = [
          row(good),
          row({ ...damaged, wrapped: changed }),
          row(moved, "storage"),
          row(last)
        ]
        const error = yield* Effect.flip(store.unwrap(rows))
        expect(error).toMatchObject({ _tag: "KekMismatch", keyIds: [damaged.keyId, moved.keyId] })
        expect(rows.map(({ id }) => store.get(id))).toEqual([
          undefined,
          undefined,
          undefined,
          undefined
        ])
        yield* store.unwrap([row(good), row(damaged), row(moved), row(last)])
        for (const { keyId } of [good, damaged, moved, last])
          expect(store.get(keyId)?.id).toBe(keyId)
      }).pipe(Effect.provide(keystore()))
  )

  it.effect(
    "fails with KekMismatch, listing every key id, if the DEKs were wrapped by another KEK",
    () =>
      Effect.gen(function* () {
        const rows = yield* Effect.gen(function* () {
          return [row(yield* draw()), row(yield* draw())]
        }).pipe(Effect.provide(keystore()))
        const store = yield* Keystore
        const error = yield* Effect.flip(store.unwrap(rows))
        expect(error).toMatchObject({ _tag: "KekMismatch", keyIds: rows.map(({ id }) => id) })
        for (const { id } of rows) expect(store.get(id)).toBeUndefined()
      }).pipe(Effect.provide(keystore({ kek: memoryKek(8) })))
  )

  it.effect("keeps the DEKs of earlier calls when a later call fails", () =>
    Effect.gen(function* () {
      const store = yield* Keystore
      const kept = yield* draw()
      yield* store.unwrap([row(kept)])
      const other = yield* draw()
      yield* Effect.flip(store.unwrap([row(other, "storage")]))
      expect(store.get(kept.keyId)?.id).toBe(kept.keyId)
    }).pipe(Effect.provide(keystore()))
  )
})

describe("a keystore (SPEC §4)", () => {
  it.effect("without a KEK fails `draw` and `unwrap` with KekUnavailable", () =>
    Effect.gen(function* () {
      const wrapped = yield* draw().pipe(Effect.provide(keystore()))
      const store = yield* Keystore
      expect(store.hasKek).toBe(false)
      const unavailable = { _tag: "KekUnavailable", reason: "notConfigured", source: "--kek-file" }
      expect(yield* Effect.flip(draw())).toMatchObject(unavailable)
      expect(yield* Effect.flip(store.unwrap([row(wrapped)]))).toMatchObject(unavailable)
      expect(store.get(wrapped.keyId)).toBeUndefined()
    }).pipe(Effect.provide(keystore({ kek: KekProviderNone.layer })))
  )

  it.effect("drops one DEK on `forget`, and all others when its layer closes", () =>
    Effect.gen(function* () {
      const { kept, store } = yield* Effect.gen(function* () {
        const store = yield* Keystore
        const [retired, kept] = [row(yield* draw()), row(yield* draw())]
        yield* store.unwrap([retired, kept])
        store.forget?.(retired.id)
        expect([store.get(retired.id), store.get(kept.id)?.id]).toEqual([undefined, kept.id])
        return { kept, store }
      }).pipe(Effect.provide(keystore()))
      expect(store.get(kept.id)).toBeUndefined()
    })
  )

  it.effect("without a KEK says whether it has a KEK source, and names its node in errors", () =>
    Effect.gen(function* () {
      const off = yield* Effect.provide(Keystore, keystore({ kek: KekProviderNone.layer }))
      const kek = Layer.succeed(KekProvider, { source: "kms", load: Effect.undefined })
      const empty = yield* Effect.provide(Keystore, keystore({ kek })).pipe(
        Effect.provideService(OwnName, subject.nodeName)
      )
      expect([off.encryption, empty.encryption]).toEqual(["off", "withoutKek"])
      expect(yield* Effect.flip(empty.unwrap([]))).toMatchObject({ nodeName: "n1" })
      expect(empty.slots?.of(Buffer.alloc(1)).slots).toEqual([])
    })
  )

  it.effect("checks its KEK source if the provider can peek at it", () =>
    Effect.gen(function* () {
      const [load, peek] = [Effect.succeed(kekOf(1)), Effect.succeed({ kek: kekOf(1) })]
      const kek = Layer.succeed(KekProvider, { source: "kms", load, peek })
      expect((yield* Effect.provide(Keystore, keystore({ kek }))).checkSource).toBeDefined()
    })
  )

  it.effect("wraps a DEK without slots with the start-up KEK, even after it has read another", () =>
    Effect.gen(function* () {
      let reads = 0
      const load = Effect.sync(() => kekOf(reads++ === 0 ? 7 : 8))
      const kek = Layer.succeed(KekProvider, { source: "kms", load })
      const readThenDraw = Keystore.use(({ unwrap }) =>
        Effect.flatMap(draw(), (first) =>
          Effect.andThen(Effect.flip(unwrap([row(first, "storage")])), draw())
        )
      )
      const drawn = yield* Effect.provide(readThenDraw, keystore({ kek }))
      expect(reads).toBe(2)
      const unwrap = Keystore.use((store) => store.unwrap([row(drawn)]))
      yield* Effect.provide(unwrap, keystore({ kek: memoryKek(7) }))
    })
  )

  it.effect("proves each DEK once, and accepts a proof only under the id of its DEK", () =>
    Effect.gen(function* () {
      const store = yield* Keystore
      const keys = [row(yield* draw()), row(yield* draw())]
      yield* store.unwrap(keys.slice(0, 1))
      const proofs = yield* store.prove(subject, keys)
      expect(proofs.map(({ keyId }) => keyId)).toEqual(keys.map(({ id }) => id))
      const swapped = proofs.map(({ proof }, at) => ({ keyId: keys[1 - at]!.id, proof }))
      expect((yield* store.proven(subject, keys, proofs)).size).toBe(2)
      expect((yield* store.proven(subject, keys, swapped)).size).toBe(0)
    }).pipe(Effect.provide(keystore()))
  )

  it.effect("with a KEK reports `hasKek`", () =>
    Effect.map(Keystore, ({ hasKek }) => expect(hasKek).toBe(true)).pipe(Effect.provide(keystore()))
  )
})

describe("a keystore with several KEKs (SPEC §4, §14)", () => {
  /** The keystore starts with KEK 1, and its source returns KEK 2 from then on. */
  const withChangedSource = Effect.gen(function* () {
    const source = { readCount: 0 }
    const load = Effect.sync(() => kekOf(source.readCount++ === 0 ? 1 : 2))
    const kek = Layer.succeed(KekProvider, { source: "kms", load })
    const store = Context.get(yield* Layer.build(keystore({ kek })), Keystore)
    const slots = store.slots!
    const probeFor = (...values: ReadonlyArray<number>) => ({
      ...slots.probe(clusterId, ids(), values.map(slotOf)),
      createdIndex: 1 as LogIndex
    })
    return { probeFor, slots, source, store }
  })

  it.effect("proves a DEK without slots only with the KEK of its start", () =>
    Effect.gen(function* () {
      const { probeFor, store } = yield* withChangedSource
      expect(yield* store.prove(subject, [probeFor(2)])).toHaveLength(1)
      const ofSecond = yield* Effect.provide(draw(), keystore({ kek: memoryKek(2) }))
      expect(yield* store.prove(subject, [row(ofSecond)])).toEqual([])
    })
  )

  it.effect("reads its source to verify proofs of DEKs, but not to verify a probe", () =>
    Effect.gen(function* () {
      const { probeFor, source, store } = yield* withChangedSource
      yield* store.proven(subject, [probeFor(2)], [])
      expect(source.readCount).toBe(1)
      yield* store.proven(subject, [probeFor(2), probeFor(2)], [])
      expect(source.readCount).toBe(2)
    })
  )

  it.effect("wraps the key of a file for the slots of the cluster's DEKs", () =>
    Effect.gen(function* () {
      const { probeFor, slots, store } = yield* withChangedSource
      const { wrapped } = yield* store.drawFileKey(clusterId, probeFor(3, 1).wrapped)
      expect(slots.of(wrapped).slots).toEqual([slotOf(3), slotOf(1)])
      expect(slots.own(wrapped)).toEqual(slotOf(1))
    })
  )

  it.effect("marks a DEK as exposed on request, and keeps that mark", () =>
    Effect.gen(function* () {
      const { probeFor, slots, store } = yield* withChangedSource
      const key = probeFor(1)
      const rewrap = (wrapped: Uint8Array, isExposed: boolean) =>
        slots.wrap([{ ...key, wrapped }], [slotOf(1)], { isExposed })[0]!.wrapped
      expect(() => rewrap(key.wrapped, false)).toThrow("has unwrapped every data key")
      yield* store.unwrap([key])
      const exposed = rewrap(key.wrapped, true)
      const versions = [rewrap(key.wrapped, false), exposed, rewrap(exposed, false)]
      expect(versions.map((wrapped) => slots.of(wrapped).isExposed)).toEqual([false, true, true])
    })
  )
})

it.effect("a keystore with a wiped KEK refuses only the first DEKs of a store", () =>
  Effect.gen(function* () {
    const bytes = Buffer.alloc(32, 7)
    const kek = KekProviderMemory.layer({ bytes })
    bytes.fill(0)
    const store = yield* Effect.provide(Keystore, keystore({ kek }))
    const drawing = { purpose: "raft", clusterId, taken: ids() } as const
    const refusal = yield* Effect.flip(store.draw({ ...drawing, isFirst: true }))
    expect(refusal).toMatchObject({ _tag: "KekUnavailable", reason: "missing" })
    expect((yield* store.draw(drawing)).keyId).not.toBe(0)
  })
)

it.effect("a keystore warns of a KEK of zeros again once the earlier keystore has closed", () =>
  Effect.gen(function* () {
    const lines = new LogLines()
    const open = Effect.provide(Keystore, keystore({ kek: memoryKek(0) }))
    yield* Effect.provide(Effect.andThen(open, open), Logger.layer([lines.logger]))
    expect(lines.warnings).toHaveLength(2)
  })
)
