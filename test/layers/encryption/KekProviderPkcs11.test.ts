/**
 * SPEC §4: a KEK that is derived from a key in a PKCS#11 token, tested with softhsm2.
 *
 * The tests need the Debian package `softhsm2`, and the package `pkcs11js` on `NODE_PATH`.
 */
import { execFileSync } from "node:child_process"
import { existsSync } from "node:fs"
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Pkcs11Key } from "../../../src/domain/encryption/Pkcs11Uri.ts"
import * as KekProviderPkcs11 from "../../../src/layers/encryption/KekProviderPkcs11.ts"
import * as Pkcs11Token from "../../../src/layers/encryption/Pkcs11Token.ts"
import { KekProvider } from "../../../src/services/encryption/KekProvider.ts"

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
