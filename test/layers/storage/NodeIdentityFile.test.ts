import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import type { KeySlot } from "../../../src/domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../../src/domain/Ids.ts"
import * as SealedNodeKey from "../../../src/domain/replication/peer/SealedNodeKey.ts"
import * as KekProviderMemory from "../../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as KekProviderNone from "../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as KeystoreLive from "../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../src/layers/node/CsprngNode.ts"
import * as NodeIdentityFile from "../../../src/layers/storage/NodeIdentityFile.ts"
import { Keystore } from "../../../src/services/encryption/Keystore.ts"
import { Csprng } from "../../../src/services/node/Csprng.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"

const directory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-key-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true }))
)
const pinIn = (path: string) =>
  Effect.map(NodeIdentity, ({ pin }) => pin).pipe(
    Effect.provide(
      Layer.fresh(NodeIdentityFile.layer({ directory: path })).pipe(
        Layer.provide(KeystoreLive.layer),
        Layer.provide([CsprngNode.layer, KekProviderNone.layer])
      )
    )
  )

it.effect(
  "a node key is generated at the first start, stored in a file of mode 0600, and reused at later starts",
  () =>
    Effect.gen(function* () {
      const path = yield* directory
      const pin = yield* pinIn(path)
      expect(yield* pinIn(path)).toBe(pin)
      expect(yield* pinIn(yield* directory)).not.toBe(pin)
      const file = join(path, NodeIdentityFile.fileName)
      expect(statSync(file).mode & 0o777).toBe(0o600)
      expect(readFileSync(file, "utf8")).toMatch(/^-----BEGIN PRIVATE KEY-----/)
    })
)

it.effect("a damaged node key is refused, and not replaced", () =>
  Effect.gen(function* () {
    const path = yield* directory
    writeFileSync(join(path, NodeIdentityFile.fileName), "damaged")
    const failure = yield* Effect.flip(pinIn(path))
    expect(failure._tag).toBe("DataDirectoryFailure")
    expect(failure.message).toContain("NODE-KEY")
    expect(readFileSync(join(path, NodeIdentityFile.fileName), "utf8")).toBe("damaged")
  })
)

const clusterId = "ab".repeat(16) as ClusterId
const slotOf = (name: string, fill: number): KeySlot => {
  const { slotKey } = new KeyEncryptionKey(new Uint8Array(32).fill(fill))
  return { name, kind: "node", publicKey: slotKey }
}
const dek = new DataKey({ id: 7 as KeyId, purpose: "storage", clusterId }, new Uint8Array(32))
const openTo = (...slots: ReadonlyArray<KeySlot>) =>
  SlottedDek.seal({ slots, isExposed: false }, dek)
const [stays, goes] = [slotOf("stays", 1), slotOf("goes", 2)]
const kek = KekProviderMemory.layer({ bytes: new Uint8Array(32).fill(1) })

it.effect(
  "a new node key is not replaced again until the cluster has recorded its pin, even if a KEK that encrypts it is removed",
  () =>
    Effect.gen(function* () {
      const path = yield* directory
      const identity = Layer.fresh(NodeIdentityFile.layer({ directory: path })).pipe(
        Layer.provide(KeystoreLive.layer),
        Layer.provide([CsprngNode.layer, kek])
      )
      yield* Effect.gen(function* () {
        const { pin: first, sealing } = yield* NodeIdentity
        sealing!.knownBy(first)
        yield* sealing!.seal(clusterId, openTo(stays, goes))
        const second = sealing!.newestPin()
        expect(second).not.toBe(first)
        yield* sealing!.seal(clusterId, openTo(stays))
        expect(sealing!.newestPin()).toBe(second)
        expect(sealing!.isSealedFor(openTo(stays))).toBe(false)
        sealing!.knownBy(second)
        yield* sealing!.seal(clusterId, openTo(stays))
        expect(sealing!.newestPin()).not.toBe(second)
        expect(sealing!.isSealedFor(openTo(stays))).toBe(true)
        expect(sealing!.isPlaintext?.()).toBe(false)
        rmSync(join(path, NodeIdentityFile.fileName))
        expect(sealing!.isPlaintext!()).toBeUndefined()
        expect((yield* NodeIdentity).pin).toBe(second)
      }).pipe(Effect.provide(identity))
    })
)

/** Opens a key file in memory. `changes` replaces members of the keystore. */
const identityIn = (
  file: { content?: Buffer; sync?: Effect.Effect<void> },
  changes: Partial<Keystore["Service"]> = {}
) =>
  NodeIdentityFile.layer(
    { directory: "data" },
    {
      read: () => file.content,
      replace: (content) =>
        Effect.suspend(() => Object.assign(file, { content }).sync ?? Effect.void)
    }
  ).pipe(
    Layer.updateService(Keystore, (keystore) => ({ ...keystore, ...changes })),
    Layer.provide(Layer.fresh(KeystoreLive.layer)),
    Layer.provide([CsprngNode.layer, kek]),
    Layer.build,
    Effect.map(Context.get(NodeIdentity))
  )

it.effect("a node key is not encrypted for KEKs with which the node could not read it again", () =>
  Effect.gen(function* () {
    const file = {}
    const { pin, sealing } = yield* identityIn(file)
    expect((yield* Effect.flip(sealing!.seal(clusterId, openTo(goes))))._tag).toBe("KekMismatch")
    expect((yield* identityIn(file)).pin).toBe(pin)
  })
)

it.effect(
  "a node key counts as plaintext until it is encrypted, and if its old file comes back",
  () =>
    Effect.gen(function* () {
      const file: { content?: Buffer } = {}
      const { sealing } = yield* identityIn(file)
      const plaintext = file.content!
      delete file.content
      expect(sealing!.isPlaintext!()).toBe(true)
      yield* sealing!.seal(clusterId, openTo(stays))
      expect(sealing!.isPlaintext!()).toBe(false)
      file.content = plaintext
      expect(sealing!.isPlaintext!()).toBe(true)
    })
)

it.effect("an encrypted node key that cannot be decrypted is refused with the reason", () =>
  Effect.gen(function* () {
    const file: { content?: Buffer } = {}
    yield* (yield* identityIn(file)).sealing!.seal(clusterId, openTo(stays))
    const withoutKey = yield* Effect.flip(identityIn(file, { get: () => undefined }))
    expect(withoutKey.message).toContain("the keystore does not return the key")
    const sealed = Result.getOrThrow(SealedNodeKey.decode(file.content!))
    sealed.previous[sealed.previous.length - 1]! ^= 1
    const modified = yield* Effect.flip(identityIn({ content: SealedNodeKey.encode(sealed) }))
    expect(modified.message).toContain("the file was modified")
  })
)

it.effect("an encrypted node key stays as it is under a keystore that has no slots", () =>
  Effect.gen(function* () {
    const { sealing } = yield* identityIn({}, { slots: undefined })
    yield* sealing!.seal(clusterId, openTo(stays, goes))
    expect(sealing!.isSealedFor(openTo(stays))).toBe(true)
  })
)

it.effect(
  "a node key that is being written is neither used nor replaced, and an interruption waits",
  () =>
    Effect.gen(function* () {
      const [begun, synced] = [yield* Latch.make(), yield* Latch.make()]
      const file: Parameters<typeof identityIn>[0] = {}
      const { pin, sealing } = yield* identityIn(file)
      file.sync = Effect.andThen(begun.open, synced.await)
      const seal = Effect.forkChild(sealing!.seal(clusterId, openTo(stays, goes)), {
        startImmediately: true
      })
      const [first, second] = [yield* seal, yield* seal]
      yield* begun.await
      const { content } = file
      const during = [sealing!.newestPin(), sealing!.isSealedFor(openTo(stays))]
      first.interruptUnsafe()
      yield* Effect.andThen(synced.open, Fiber.join(second))
      expect(during).toEqual([pin, false])
      expect(file.content).toBe(content)
      expect((yield* identityIn(file)).pin).toBe(sealing!.newestPin())
    })
)

it.effect("the seed of a new node key is zeroed", () =>
  Effect.gen(function* () {
    const seed = Buffer.alloc(32, 7)
    yield* NodeIdentityFile.layer({ directory: yield* directory }).pipe(
      Layer.updateService(Csprng, (csprng) => ({ ...csprng, bytes: () => seed })),
      Layer.provide(KeystoreLive.layer),
      Layer.provide([CsprngNode.layer, kek]),
      Layer.build
    )
    expect(seed).toEqual(Buffer.alloc(32))
  })
)
