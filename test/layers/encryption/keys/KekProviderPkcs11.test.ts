/**
 * SPEC §4: a KEK that is derived from a key in a PKCS#11 token, tested with softhsm2.
 *
 * The tests need the Debian package `softhsm2`, and the package `pkcs11js` on `NODE_PATH`.
 */
import { execFileSync } from "node:child_process"
import { existsSync } from "node:fs"
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises"
import { createRequire, Module } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { afterEach, vi } from "vitest"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import type { Pkcs11Key } from "../../../../src/domain/encryption/Pkcs11Uri.ts"
import * as KekProviderPkcs11 from "../../../../src/layers/encryption/keys/KekProviderPkcs11.ts"
import * as Pkcs11Token from "../../../../src/layers/encryption/keys/Pkcs11Token.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"

const module = "/usr/lib/softhsm/libsofthsm2.so"
const hasPackage = () => {
  try {
    createRequire(import.meta.url).resolve("pkcs11js")
    return true
  } catch {
    return false
  }
}
const missing =
  existsSync(module) && hasPackage() ? undefined : "there is no softhsm2, or no pkcs11js, here"

describe("the KEK from a PKCS#11 token", () => {
  let directory: string
  let key: Pkcs11Key

  beforeAll(async () => {
    if (missing !== undefined) return
    directory = await mkdtemp(join(tmpdir(), "sealog-pkcs11-"))
    await mkdir(join(directory, "tokens"))
    const configuration = join(directory, "softhsm2.conf")
    await writeFile(configuration, `directories.tokendir = ${directory}/tokens\n`)
    process.env.SOFTHSM2_CONF = configuration
    const pinFile = join(directory, "pin")
    await writeFile(pinFile, "1234\n", { mode: 0o600 })
    const made = [
      "--init-token",
      "--free",
      "--label",
      "sealog",
      "--pin",
      "1234",
      "--so-pin",
      "5678"
    ]
    execFileSync("softhsm2-util", made, { stdio: "ignore" })
    key = { module, token: "sealog", object: "kek", pinFile }
  })
  afterAll(async () => {
    if (missing === undefined) await rm(directory, { recursive: true, force: true })
  })

  const load = (from: Pkcs11Key) =>
    Effect.flatMap(KekProvider, (provider) => provider.load).pipe(
      Effect.provide(KekProviderPkcs11.layer(from))
    )

  it.effect(
    "is the same at every load and differs between token keys, and generating a token key that already exists is refused",
    (context) =>
      Effect.gen(function* () {
        if (missing !== undefined) return context.skip(missing)
        expect(yield* Effect.flip(load(key))).toMatchObject({ reason: "missing" })
        yield* Pkcs11Token.generate(key)
        const kek = yield* load(key)
        expect((yield* load(key))?.slotKey).toBe(kek?.slotKey)
        const saved = join(directory, "saved by an editor")
        yield* Effect.promise(() =>
          writeFile(saved, Buffer.from("\ufeff1234\r\n", "utf16le"), { mode: 0o600 })
        )
        expect((yield* load({ ...key, pinFile: saved }))?.slotKey).toBe(kek?.slotKey)
        const other = { ...key, object: "another" }
        yield* Pkcs11Token.generate(other)
        expect((yield* load(other))?.slotKey).not.toBe(kek?.slotKey)
        expect(yield* Effect.flip(Pkcs11Token.generate(key))).toMatchObject({
          detail: expect.stringContaining("already")
        })
      })
  )

  it.effect("is refused with the reason for a wrong PIN, token, key or module", (context) =>
    Effect.gen(function* () {
      if (missing !== undefined) return context.skip(missing)
      const wrongPin = join(directory, "wrong")
      yield* Effect.promise(() => writeFile(wrongPin, "4321", { mode: 0o600 }))
      const empty = join(directory, "empty")
      yield* Effect.promise(() => writeFile(empty, "\n", { mode: 0o600 }))
      const open = join(directory, "open")
      yield* Effect.promise(() => writeFile(open, "1234", { mode: 0o644 }))
      for (const [change, detail] of [
        [{ pinFile: wrongPin }, /CKR_PIN_INCORRECT.*can lock the token; fix that problem/],
        [{ pinFile: open }, /PIN in .*change the PIN$/],
        [{ pinFile: join(directory, "none") }, /\(missing\).*`pin-source` must name/],
        [{ pinFile: "canary" }, /^(?!.*canary).*PIN in the file that `pin-source` names/],
        [{ pinFile: empty }, /\(unreadable\).*PIN in .*the file is empty.*holds the PIN/],
        [{ token: "none" }, /no token none; check that the token/],
        [{ object: "none" }, /no key named none/],
        [{ module: "/no/such.so" }, /such\.so/]
      ] as const) {
        const failure = yield* Effect.flip(load({ ...key, ...change }))
        expect(failure._tag).toBe("KekUnavailable")
        expect(failure.message).toMatch(detail)
        expect(failure.isTemporary === true).toBe("token" in change)
      }
    })
  )
})

describe("a PKCS#11 token that the test controls", () => {
  afterEach(() => vi.restoreAllMocks())
  const key: Pkcs11Key = { module: "stub.so", token: undefined, object: "kek", pinFile: undefined }
  const throwing = (message: string) => () => {
    throw new Error(message)
  }

  /** Replaces `pkcs11js`. Each constant is its own name, and any other method does nothing. */
  const stub = (methods: object) => {
    const answers = {
      C_GetSlotList: () => ["slot"],
      C_FindObjects: () => ["key"],
      C_Sign: () => Buffer.alloc(32, 7),
      ...methods
    }
    function PKCS11() {
      return new Proxy(answers, { get: (own, name) => Reflect.get(own, name) ?? (() => {}) })
    }
    const binding = new Proxy({}, { get: (_, name) => (name === "PKCS11" ? PKCS11 : name) })
    vi.spyOn(Module.prototype, "require").mockReturnValue(binding)
  }

  it.effect("needs neither a label nor a PIN, and keeps no copy of the KEK in its buffer", () =>
    Effect.gen(function* () {
      const signature = Buffer.alloc(32, 7)
      stub({ C_Login: throwing("CKR_PIN_INCORRECT"), C_Sign: () => signature })
      expect(yield* Pkcs11Token.kekOf(key)).toEqual(new Uint8Array(32).fill(7))
      expect(signature).toEqual(Buffer.alloc(32))
    })
  )

  it.effect("is refused if two of its keys have the label", () =>
    Effect.gen(function* () {
      stub({ C_FindObjects: () => ["one", "other"] })
      expect((yield* Effect.flip(Pkcs11Token.kekOf(key))).detail).toContain("more than one key")
    })
  )

  it.effect("may be tried again after a device error, unless the error came from the login", () =>
    Effect.gen(function* () {
      const pinFile = join(yield* TemporaryDirectory.make("pin"), "pin")
      yield* Effect.promise(() => writeFile(pinFile, "1234", { mode: 0o600 }))
      for (const method of ["C_OpenSession", "C_Login", "C_Sign"]) {
        stub({ [method]: throwing("CKR_DEVICE_ERROR") })
        const { isTemporary } = yield* Effect.flip(Pkcs11Token.kekOf({ ...key, pinFile }))
        expect(isTemporary, method).toBe(method !== "C_Login")
      }
    })
  )

  it.effect("is refused with the cause if the PIN file is UTF-16 without a byte-order mark", () =>
    Effect.gen(function* () {
      const pinFile = join(yield* TemporaryDirectory.make("pin"), "pin")
      yield* Effect.promise(() => writeFile(pinFile, "1234", { mode: 0o600, encoding: "utf16le" }))
      stub({})
      const { detail } = yield* Effect.flip(Pkcs11Token.kekOf({ ...key, pinFile }))
      expect(detail).toContain("byte-order mark")
    })
  )

  it.effect("is asked for a key that needs the PIN, and that cannot be read or exported", () =>
    Effect.gen(function* () {
      const generateKey = vi.fn()
      stub({ C_FindObjects: () => [], C_GenerateKey: generateKey })
      yield* Pkcs11Token.generate(key)
      expect(generateKey.mock.lastCall?.[2]).toEqual(
        expect.arrayContaining([
          { type: "CKA_PRIVATE", value: true },
          { type: "CKA_SENSITIVE", value: true },
          { type: "CKA_EXTRACTABLE", value: false }
        ])
      )
    })
  )

  it.effect.each([
    ["pkcs11js", "is not installed"],
    ["./build/Release/pkcs11.node", "npm rebuild pkcs11js"]
  ] as const)("is refused with advice if %s is missing", ([name, advice]) =>
    Effect.gen(function* () {
      vi.spyOn(Module.prototype, "require").mockImplementation(
        throwing(`Cannot find module '${name}'`)
      )
      expect((yield* Effect.flip(Pkcs11Token.kekOf(key))).detail).toContain(advice)
    })
  )
})
