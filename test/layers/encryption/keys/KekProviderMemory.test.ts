/** A KEK from memory or the configuration: every form yields the same key, and errors never reveal it. */
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as KekProviderFile from "../../../../src/layers/encryption/keys/KekProviderFile.ts"
import * as KekProviderMemory from "../../../../src/layers/encryption/keys/KekProviderMemory.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"

const bytes = Buffer.from(Array.from({ length: 32 }, (_, at) => 200 + at))

const load = <E>(layer: Layer.Layer<KekProvider, E>) =>
  Effect.flatMap(KekProvider, (provider) => provider.load).pipe(
    Effect.provide(layer),
    Effect.map((key) => key?.material.export())
  )

const configured = (environment: Readonly<Record<string, string>>) =>
  Effect.provideService(ConfigProvider.ConfigProvider, ConfigProvider.fromUnknown(environment))

describe("KekProviderMemory", () => {
  it.effect(
    "accepts the KEK as bytes, Redacted bytes or Redacted text, and does not wipe the caller's copy",
    () =>
      Effect.gen(function* () {
        const forms = [
          bytes,
          Redacted.make(bytes),
          Redacted.make(bytes.toString("hex")),
          Redacted.make(bytes.toString("base64"))
        ]
        for (const form of forms) {
          const layer = KekProviderMemory.layer({ bytes: form })
          expect(yield* load(layer)).toEqual(bytes)
          expect(yield* load(layer), "a second node").toEqual(bytes)
        }
      })
  )

  it.effect(
    "reads a hex KEK from Effect's Config, and fails with ConfigError if it is missing",
    () => {
      const layer = KekProviderMemory.layerConfig({ bytes: Config.Redacted("KEK") })
      return Effect.gen(function* () {
        expect(yield* configured({ KEK: bytes.toString("hex") })(load(layer))).toEqual(bytes)
        const missing = yield* Effect.flip(configured({})(load(layer)))
        expect(missing._tag).toBe("ConfigError")
      })
    }
  )

  it.effect("refuses an invalid key, and keeps it out of the error", () =>
    Effect.gen(function* () {
      const wiped = Redacted.make(bytes)
      Redacted.wipeUnsafe(wiped)
      const refusals = [
        [bytes.subarray(1), "wrongSize"],
        [Redacted.make(bytes.subarray(1)), "wrongSize"],
        [Redacted.make(bytes.subarray(1).toString("hex")), "wrongSize"],
        [Redacted.make("no key, but a secret!"), "notBase64"],
        [wiped, "missing"]
      ] as const
      for (const [form, reason] of refusals) {
        const error = yield* Effect.flip(load(KekProviderMemory.layer({ bytes: form })))
        expect(error).toMatchObject({ _tag: "KekUnavailable", reason })
        expect(inspect(error, { depth: 9 })).not.toMatch(/secret!|c9cacb|yco/)
      }
    })
  )
})

it("the KeyEncryptionKey constructor zeroes the Redacted bytes that it is given, and throws if they are passed again", () => {
  const own = Redacted.make(Buffer.from(bytes))
  expect(new KeyEncryptionKey(own).material.export()).toEqual(bytes)
  expect(Redacted.value(own)).toEqual(Buffer.alloc(32))
  expect(() => new KeyEncryptionKey(own)).toThrow(
    /these bytes were zeroed when another key was created/
  )
})

it.live("`KekProviderFile.layerConfig` reads the path of the KEK file from Effect's Config", () => {
  const layer = KekProviderFile.layerConfig({ path: Config.String("KEK_FILE") })
  return Effect.gen(function* () {
    const failure = yield* Effect.flip(configured({ KEK_FILE: "/nowhere/kek" })(load(layer)))
    expect(failure).toMatchObject({ _tag: "KekUnavailable", source: "file /nowhere/kek" })
  })
})

it.effect("a program without type checking can pass the KEK as an array of numbers", () =>
  Effect.gen(function* () {
    expect(yield* load(KekProviderMemory.layer({ bytes: [...bytes] as never }))).toEqual(bytes)
  })
)
