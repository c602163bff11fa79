/** SPEC §4: which files are valid KEKs, which permissions they need, and that errors never reveal a KEK. */
import { execFileSync } from "node:child_process"
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, relative } from "node:path"
import { inspect } from "node:util"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import { afterEach, vi } from "vitest"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as FileWatch from "../../../../src/layers/base/runtime/FileWatch.ts"
import { WatchMillis } from "../../../../src/layers/base/runtime/Periodic.ts"
import * as KekProviderCommand from "../../../../src/layers/encryption/keys/KekProviderCommand.ts"
import * as KekProviderEnvironment from "../../../../src/layers/encryption/keys/KekProviderEnvironment.ts"
import * as KekProviderFile from "../../../../src/layers/encryption/keys/KekProviderFile.ts"
import * as KekProviderMemory from "../../../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { until } from "../../../support/Sockets.ts"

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
        expect(yield* Effect.flip(load(path))).toMatchObject({
          reason: "unreadable",
          detail: "not a regular file"
        })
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

describe("a KEK provider (SPEC §4)", () => {
  afterEach(() => vi.restoreAllMocks())
  const loadFrom = (layer: Layer.Layer<KekProvider>) =>
    Effect.provide(
      KekProvider.use(({ load }) => load),
      layer
    )
  const printing = (rest: string) => (text: string) =>
    KekProviderCommand.layer({ command: `echo ${text}; ${rest}` })

  /** Collects the buffers into which a provider reads, and those that a command's pipe delivers. */
  const watchBuffers = () => {
    const allocations = vi.spyOn(Buffer, "allocUnsafeSlow").mock
    const copies = vi.spyOn(Buffer.prototype, "copy").mock
    return (): Array<Buffer> => [
      ...allocations.results.map(({ value }) => value),
      ...copies.contexts
    ]
  }

  it.live.each([
    {
      source: "a file",
      layerOf: (text: string) => KekProviderFile.layer({ path: kekFile(Buffer.from(text)) })
    },
    {
      source: "a variable",
      layerOf: (text: string) =>
        KekProviderEnvironment.layer({ variable: "KEK", environment: { KEK: text } })
    },
    {
      source: "memory",
      layerOf: (text: string) => KekProviderMemory.layer({ bytes: Redacted.make(text) })
    },
    { source: "a command", layerOf: printing("exit 0") },
    { source: "a command that fails", layerOf: printing("exit 1") }
  ])("zeroes its buffers after it has read from $source", ({ layerOf }) =>
    Effect.gen(function* () {
      const text = bytesOf(32).toString("hex")
      const layer = layerOf(text)
      const buffers = watchBuffers()
      yield* Effect.ignore(loadFrom(layer))
      expect(buffers()).not.toEqual([])
      expect(buffers().filter((buffer) => buffer.includes(text))).toEqual([])
    })
  )

  it.live("zeroes its buffers if it is interrupted after a command has printed the KEK", () =>
    Effect.gen(function* () {
      const text = bytesOf(32).toString("hex")
      const buffers = watchBuffers()
      const isHeld = () => buffers().some((buffer) => buffer.includes(text))
      yield* Effect.raceFirst(loadFrom(printing("sleep 1000")(text)), until(isHeld))
      expect(isHeld()).toBe(false)
    })
  )

  it.live("does not quote a KEK that was passed as the name of its variable", () =>
    Effect.gen(function* () {
      const content = bytesOf(32)
      const layer = KekProviderEnvironment.layer({
        variable: content.toString("hex"),
        environment: {}
      })
      expectNoneOf(content, shownOf(yield* Effect.flip(loadFrom(layer))))
    })
  )

  it.live("keeps an absolute path when the working directory changes", () =>
    Effect.gen(function* () {
      const provider = yield* Effect.provide(
        KekProvider,
        KekProviderFile.layer({ path: kekFile(bytesOf(32)) })
      )
      vi.spyOn(process, "cwd").mockReturnValue(root)
      expect(yield* provider.load).toBeInstanceOf(KeyEncryptionKey)
    })
  )

  it.live("reads a relative path even if the working directory's own path cannot be used", () =>
    Effect.gen(function* () {
      const path = relative(process.cwd(), kekFile(bytesOf(32)))
      vi.spyOn(process, "cwd").mockReturnValue(join(root, "closed"))
      expect(yield* load(path)).toBeInstanceOf(KeyEncryptionKey)
    })
  )

  it.live(
    "does not share a periodic read with another file, if `..` follows a link in its path",
    () =>
      Effect.gen(function* () {
        const contents = [bytesOf(32), bytesOf(32)]
        mkdirSync(join(root, "outer/inner"), { recursive: true })
        symlinkSync("outer/inner", join(root, "link"))
        const peekAt = Effect.fnUntraced(
          function* (path: string, at: number) {
            writeFileSync(path, contents[at]!, { mode: 0o600 })
            const { peek } = yield* Effect.provide(KekProvider, KekProviderFile.layer({ path }))
            const reading = yield* Deferred.make<Buffer>()
            const look = Effect.map(Effect.orDie(peek!), ({ kek }) => kek.material.export())
            yield* FileWatch.fork(
              "test",
              () => {},
              () => Deferred.complete(reading, look)
            )
            return reading
          },
          Effect.provideService(WatchMillis, 20)
        )
        const readings = yield* Effect.forEach([`${root}/same`, `${root}/link/../same`], peekAt)
        expect(yield* Effect.forEach(readings, Deferred.await)).toEqual(contents)
      })
  )
})
