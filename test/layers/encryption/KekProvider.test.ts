/** SPEC §4: which files are valid KEKs, which permissions they need, and that errors never reveal a KEK. */
import { execFileSync } from "node:child_process"
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { inspect } from "node:util"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import * as KekProviderFile from "../../../src/layers/encryption/KekProviderFile.ts"
import * as KekProviderNone from "../../../src/layers/encryption/KekProviderNone.ts"
import { KekProvider } from "../../../src/services/encryption/KekProvider.ts"
import { LogLines } from "../../support/LogLines.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-kek-"))
afterAll(() => rmSync(root, { recursive: true }))

const numbers = seededNumbers(17)
const bytesOf = (size: number) =>
  Buffer.from(Array.from({ length: size }, () => numbers.below(256)))

let files = 0
const kekFile = (content: Buffer, mode = 0o600) => {
  const path = join(root, `kek${files++}`)
  writeFileSync(path, content)
  chmodSync(path, mode)
  return path
}

const load = (path: string) =>
  Effect.flatMap(KekProvider, (provider) => provider.load).pipe(
    Effect.provide(KekProviderFile.layer({ path }))
  )

/** Returns every printed form of an error, including its cause. */
const shownOf = (error: Error) =>
  [error.message, String(error), JSON.stringify(error), inspect(error, { depth: 9 })].join("\n")

const expectNoneOf = (content: Buffer, shown: string) => {
  // Short content could appear in any text by chance.
  if (content.length < 8) return
  for (const encoding of ["hex", "base64", "base64url", "latin1"] as const) {
    expect(shown).not.toContain(content.toString(encoding))
    expect(shown).not.toContain(content.subarray(0, 8).toString(encoding).replace(/=+$/, ""))
  }
  expect(shown).not.toContain(content.subarray(0, 8).join(", "))
}

describe("KekProviderFile (SPEC §4)", () => {
  it.live("accepts a file of exactly 32 bytes", () =>
    Effect.gen(function* () {
      const content = bytesOf(32)
      for (const mode of [0o600, 0o400]) {
        const kek = yield* load(kekFile(content, mode))
        expect(kek).toBeInstanceOf(KeyEncryptionKey)
        expect(kek?.material.export().equals(content)).toBe(true)
        expectNoneOf(content, [inspect(kek), JSON.stringify(kek), String(kek)].join("\n"))
      }
    })
  )

  it.live.each([0, 31, 33, 64, 5000])("refuses a file of %i bytes as the wrong size", (size) =>
    Effect.gen(function* () {
      const content = bytesOf(size)
      const path = kekFile(content)
      const error = yield* Effect.flip(load(path))
      expect(error).toMatchObject({ _tag: "KekUnavailable", reason: "wrongSize" })
      expect(error.message).toContain(path)
      expect(error.message).toContain("32 bytes")
      expectNoneOf(content, shownOf(error))
    })
  )

  it.live.each([
    ["0440", 0o440],
    ["0640", 0o640],
    ["0600", 0o600]
  ] as const)(
    "accepts a file of mode %s, and warns only if the group can read it",
    ([shown, mode]) =>
      Effect.gen(function* () {
        const lines = new LogLines()
        const path = kekFile(bytesOf(32), mode)
        const kek = yield* Effect.provide(load(path), Logger.layer([lines.logger]))
        expect(kek).toBeInstanceOf(KeyEncryptionKey)
        const fields = { event: "KekReadableByGroup", file: path, mode: shown }
        expect(lines.all.map((line) => line.fields)).toEqual(shown === "0600" ? [] : [fields])
      })
  )

  it.live("follows the symbolic links of a Kubernetes volume", () =>
    Effect.gen(function* () {
      const volume = join(root, "volume")
      const content = bytesOf(32)
      mkdirSync(join(volume, "..2026_01_01"), { recursive: true })
      writeFileSync(join(volume, "..2026_01_01", "kek"), `${content.toString("base64")}\n`)
      chmodSync(join(volume, "..2026_01_01", "kek"), 0o440)
      symlinkSync("..2026_01_01", join(volume, "..data"))
      symlinkSync("..data/kek", join(volume, "kek"))
      const kek = yield* load(join(volume, "kek"))
      expect(kek?.material.export().equals(content)).toBe(true)
    })
  )

  it.live(
    "refuses a 32-byte KEK followed by a line feed, with an error that mentions the line feed but reveals no key bytes",
    () =>
      Effect.gen(function* () {
        const content = Buffer.concat([bytesOf(32), Buffer.from("\n")])
        const error = yield* Effect.flip(load(kekFile(content)))
        expect(error.message).toContain("(wrongSize): 33 bytes, ending in a line feed; ")
        expectNoneOf(content, shownOf(error))
      })
  )

  it.live.each([
    ["0660", 0o660],
    ["0604", 0o604],
    ["0644", 0o644],
    ["0620", 0o620],
    ["0602", 0o602],
    ["0666", 0o666]
  ] as const)(
    "refuses a file whose permissions give other users too much access: mode %s",
    ([, mode]) =>
      Effect.gen(function* () {
        const content = bytesOf(32)
        const error = yield* Effect.flip(load(kekFile(content, mode)))
        expect(error).toMatchObject({ _tag: "KekUnavailable", reason: "tooOpen" })
        expect(error.message).toContain("0600")
        expect(error.message).toContain(`mode 0${mode.toString(8)}`)
        expectNoneOf(content, shownOf(error))
      })
  )

  it.live("distinguishes a missing file from an unreadable file", () =>
    Effect.gen(function* () {
      const missing = yield* Effect.flip(load(join(root, "nowhere")))
      expect(missing).toMatchObject({ _tag: "KekUnavailable", reason: "missing" })
      const directory = join(root, "directory")
      mkdirSync(directory)
      chmodSync(directory, 0o600)
      const unreadable = yield* Effect.flip(load(directory))
      expect(unreadable).toMatchObject({ _tag: "KekUnavailable", reason: "unreadable" })
      for (const error of [missing, unreadable]) expect(error.message).toContain(error.source)
    })
  )

  it.live("refuses a directory or a named pipe as unreadable, without blocking", () =>
    Effect.gen(function* () {
      const directory = join(root, "private")
      mkdirSync(directory, { mode: 0o700 })
      const pipe = join(root, "pipe")
      execFileSync("mkfifo", [pipe])
      chmodSync(pipe, 0o600)
      for (const path of [directory, pipe]) {
        expect(yield* Effect.flip(load(path))).toMatchObject({ reason: "unreadable" })
      }
    })
  )

  it.live(
    "reports the path as its source, and does not read the file until the KEK is loaded",
    () =>
      Effect.gen(function* () {
        const path = join(root, "later")
        yield* Effect.gen(function* () {
          const provider = yield* KekProvider
          expect(provider.source).toBe(`file ${path}`)
          expect(yield* Effect.flip(provider.load)).toMatchObject({ reason: "missing" })
          writeFileSync(path, bytesOf(32), { mode: 0o600 })
          expect(yield* provider.load).toBeInstanceOf(KeyEncryptionKey)
        }).pipe(Effect.provide(KekProviderFile.layer({ path })))
      })
  )
})

describe("KekProviderNone (SPEC §4)", () => {
  it.effect("returns no KEK, and does not fail", () =>
    Effect.gen(function* () {
      const provider = yield* KekProvider
      expect(yield* provider.load).toBeUndefined()
      expect(provider.source).toBe("--kek-file")
    }).pipe(Effect.provide(KekProviderNone.layer))
  )
})
