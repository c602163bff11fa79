/** Only a whole, matching set of files replaces the TLS options for the database. */
import { execFileSync } from "node:child_process"
import { generateKeyPairSync } from "node:crypto"
import { promises, readFileSync, rmSync, writeFileSync } from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { join } from "node:path"
import { expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as DatabaseTls from "../../../src/layers/command/DatabaseTls.ts"
import * as Certificates from "../../support/Certificates.ts"
import { LogLines } from "../../support/LogLines.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const setUp = Effect.map(temporaryDirectory, (directory) => {
  const authority = Certificates.authority(directory)
  Certificates.write(directory, authority.issue(1))
  const files = {
    authorityFile: authority.certificate,
    certificateFile: join(directory, "tls.crt"),
    keyFile: join(directory, "tls.key")
  }
  const lines = new LogLines()
  const make = Effect.provide(
    DatabaseTls.make({ ...files, verifies: "name", minVersion: undefined }),
    Logger.layer([lines.logger])
  )
  return { ...files, authority, directory, lines, make }
})

it.effect("half-replaced files leave the last usable set in use, with one warning", () =>
  Effect.gen(function* () {
    const { authority, authorityFile, certificateFile, directory, keyFile, lines, make } =
      yield* setUp
    const { options, renew } = yield* make
    const { secureContext } = options
    const next = authority.issue(1)
    const otherKind = generateKeyPairSync("ed25519").privateKey.export({
      type: "pkcs8",
      format: "pem"
    })
    for (const [path, content] of [
      [authorityFile, undefined],
      [authorityFile, ""],
      [authorityFile, next.certificate.replaceAll("\n", "\r")],
      [authorityFile, next.certificate + next.certificate.slice(0, 200)],
      [authorityFile, next.certificate.repeat(10_000)],
      [certificateFile, next.certificate],
      [keyFile, next.key],
      [keyFile, otherKind]
    ] as const) {
      const before = readFileSync(path)
      if (content === undefined) rmSync(path)
      else writeFileSync(path, content)
      yield* Effect.andThen(renew, renew)
      expect(options.secureContext).toBe(secureContext)
      expect(lines.all.splice(0)).toHaveLength(1)
      writeFileSync(path, before)
      yield* renew
    }
    Certificates.write(directory, next)
    yield* renew
    expect(options.secureContext).not.toBe(secureContext)
  })
)

it.effect("renewals return while the mount hangs, and start only one read", () =>
  Effect.gen(function* () {
    const { lines, make } = yield* setUp
    const { renew } = yield* make
    let fail = (): void => {}
    const hang = () =>
      new Promise<never>((_, reject) => {
        fail = reject
      })
    const open = vi.spyOn(promises, "open").mockImplementation(hang)
    syncBuiltinESMExports()
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        fail()
        open.mockRestore()
        syncBuiltinESMExports()
      })
    )
    const renewals = yield* Effect.forkChild(Effect.replicateEffect(renew, 5))
    yield* TestClock.adjust("1 minute")
    yield* Fiber.join(renewals)
    expect(open).toHaveBeenCalledTimes(1)
    expect(lines.all).toMatchObject([{ message: expect.stringContaining("a read hangs") }])
  })
)

it.effect("a key from a pipe is read once", () =>
  Effect.gen(function* () {
    const { keyFile, lines, make } = yield* setUp
    const key = readFileSync(keyFile)
    rmSync(keyFile)
    execFileSync("mkfifo", [keyFile])
    yield* Effect.forkChild(Effect.promise(() => promises.writeFile(keyFile, key)))
    yield* (yield* make).renew
    expect(lines.all).toEqual([])
  })
)

it.effect("a pipe has the size limit of a file", () =>
  Effect.gen(function* () {
    const { authorityFile, make } = yield* setUp
    rmSync(authorityFile)
    execFileSync("mkfifo", [authorityFile])
    const content = Buffer.alloc(3 * 1024 * 1024)
    yield* Effect.forkChild(Effect.tryPromise(() => promises.writeFile(authorityFile, content)))
    expect((yield* Effect.flip(make)).message).toContain("too large")
  })
)

it.effect("the files may be in UTF-16", () =>
  Effect.gen(function* () {
    const { authorityFile, certificateFile, keyFile, make } = yield* setUp
    for (const path of [authorityFile, certificateFile, keyFile])
      writeFileSync(path, `\ufeff${readFileSync(path)}`.replaceAll("\n", "\r\n"), "utf16le")
    expect(yield* Effect.isSuccess(make)).toBe(true)
  })
)
