import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import type { KeySlot } from "../../../src/domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../../src/domain/Ids.ts"
import * as KekProviderMemory from "../../../src/layers/encryption/KekProviderMemory.ts"
import * as KekProviderNone from "../../../src/layers/encryption/KekProviderNone.ts"
import * as KeystoreLive from "../../../src/layers/encryption/KeystoreLive.ts"
import * as CsprngNode from "../../../src/layers/node/CsprngNode.ts"
import * as NodeIdentityFile from "../../../src/layers/storage/NodeIdentityFile.ts"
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

it.effect(
  "a new node key is not replaced again until the cluster has recorded its pin, even if a KEK that encrypts it is removed",
  () =>
    Effect.gen(function* () {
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
