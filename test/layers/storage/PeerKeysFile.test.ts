import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { MemberId } from "../../../src/domain/Ids.ts"
import * as Signature from "../../../src/domain/replication/peer/Signature.ts"
import * as PeerKeysFile from "../../../src/layers/storage/PeerKeysFile.ts"
import { PeerKeys } from "../../../src/services/storage/PeerKeys.ts"
import { identityOf } from "../../support/NodeIdentities.ts"

const directory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-keys-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true }))
)
/** Loads the keys from the directory, as a start does. */
const opened = (path: string) =>
  Effect.provide(PeerKeys, Layer.fresh(PeerKeysFile.layer({ directory: path })))

it.effect("a node's pins and vouchers survive a restart, in a file of mode 0600", () =>
  Effect.gen(function* () {
    const path = yield* directory
    const file = join(path, PeerKeysFile.fileName)
    const keys = yield* opened(path)
    expect([keys.told().size, keys.vouchers().length, existsSync(file)]).toEqual([0, 0, false])
    const admissionPins = new Map([[1 as MemberId, identityOf(1).pin]])
    const voucher = Signature.make(identityOf(2).privateKey, Buffer.from("any"))
    yield* keys.admit(admissionPins)
    yield* keys.keep(voucher)
    expect(statSync(file).mode & 0o777).toBe(0o600)
    const again = yield* opened(path)
    expect(again.told()).toEqual(admissionPins)
    expect(again.vouchers()).toEqual([voucher])
  })
)

it.effect(
  "concurrent writes of PEER-KEYS all reach the file, even if the first is interrupted",
  () =>
    Effect.gen(function* () {
      const path = yield* directory
      const keys = yield* opened(path)
      const pins = new Map([[1 as MemberId, identityOf(1).pin]])
      const vouchers = [2, 3].map((id) =>
        Signature.make(identityOf(id).privateKey, Buffer.from("any"))
      )
      const first = yield* Effect.forkChild(keys.admit(pins), { startImmediately: true })
      first.interruptUnsafe()
      yield* Effect.forEach(vouchers, keys.keep, { concurrency: "unbounded" })
      const again = yield* opened(path)
      expect([again.told(), new Set(again.vouchers())]).toEqual([pins, new Set(vouchers)])
    })
)

it.effect("a damaged PEER-KEYS file is refused, and not treated as empty", () =>
  Effect.gen(function* () {
    const path = yield* directory
    writeFileSync(join(path, PeerKeysFile.fileName), "damaged")
    const failure = yield* Effect.flip(opened(path))
    expect(failure.message).toContain("PEER-KEYS")
  })
)
