/** SPEC §4: a KEK in the environment is read once and then removed from the environment. */
import { randomBytes } from "node:crypto"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as KekProviderEnvironment from "../../../../src/layers/encryption/keys/KekProviderEnvironment.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"

const variable = "SEALOG_TEST_KEK"

const load = (text: string | undefined) =>
  Effect.gen(function* () {
    if (text === undefined) delete process.env[variable]
    else process.env[variable] = text
    return yield* (yield* KekProvider).load
  }).pipe(Effect.provide(KekProviderEnvironment.layer({ variable })))

describe("the KEK from the environment (SPEC §4)", () => {
  it.effect("is read as base64 or hex, and then removed from the environment", () =>
    Effect.gen(function* () {
      const bytes = randomBytes(32)
      for (const encoding of ["base64", "base64url", "hex"] as const) {
        for (const end of ["", "\n"]) {
          const kek = yield* load(`${bytes.toString(encoding)}${end}`)
          expect(kek).toBeInstanceOf(KeyEncryptionKey)
          expect(kek?.material.export().equals(bytes)).toBe(true)
          expect(variable in process.env).toBe(false)
        }
      }
    })
  )

  it.effect("is refused with a reason if invalid, and still removed from the environment", () =>
    Effect.gen(function* () {
      for (const [text, reason] of [
        [undefined, "missing"],
        ["", "wrongSize"],
        [Buffer.alloc(31, 1).toString("base64"), "wrongSize"],
        [Buffer.alloc(33, 1).toString("base64"), "wrongSize"],
        [Buffer.alloc(16, 1).toString("hex"), "wrongSize"],
        ["not base64!", "notBase64"]
      ] as const) {
        const error = yield* Effect.flip(load(text))
        expect(error).toMatchObject({ _tag: "KekUnavailable", reason })
        expect(error.message).toContain(variable)
        if (text) expect(error.message).not.toContain(text)
        expect(variable in process.env).toBe(false)
      }
    })
  )
})
