/** SPEC §21: an operator's certificate is reloaded when its files change, but never without its key. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as CertificateFile from "../../../../src/layers/encryption/keys/CertificateFile.ts"
import { ServerCertificate } from "../../../../src/services/encryption/ServerCertificate.ts"
import * as Certificates from "../../../support/Certificates.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import * as Sockets from "../../../support/Sockets.ts"

const dayMillis = 24 * 60 * 60_000

/** Creates two certificates from one authority, and writes the first to the files. */
const setUp = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const { issue } = Certificates.authority(directory)
  const [first, second] = [issue(10), issue(20)]
  Certificates.write(directory, first)
  const paths = { certificate: join(directory, "tls.crt"), key: join(directory, "tls.key") }
  return { directory, first, second, paths }
})

const served = (paths: CertificateFile.Paths) =>
  Effect.map(Layer.build(CertificateFile.layer(paths)), (context) =>
    Context.get(context, ServerCertificate)
  )

describe("an operator's TLS certificate file", () => {
  it.effect(
    "is reloaded after a change only once the private key file matches the new certificate",
    () => {
      const lines = new LogLines()
      const expectLogged = (event: string, count: number) =>
        Effect.gen(function* () {
          yield* TestClock.adjust(10_000)
          yield* Sockets.until(() => lines.of(event).length === count)
        })
      return Effect.gen(function* () {
        const { directory, first, paths, second } = yield* setUp
        const { current } = yield* served(paths)
        const before = current()
        expect(before.chain).toBe(first.certificate)

        writeFileSync(paths.certificate, second.certificate)
        yield* expectLogged("CertificateNotRenewed", 1)
        expect(current()).toBe(before)
        writeFileSync(paths.key, second.key)
        yield* expectLogged("CertificateRenewed", 1)
        expect(current().chain).toBe(second.certificate)
        expect(current().endsAtMillis - before.endsAtMillis).toBeGreaterThan(9 * dayMillis)

        rmSync(paths.key)
        yield* expectLogged("CertificateNotRenewed", 2)
        expect(current().chain).toBe(second.certificate)
        // Restoring the same certificate logs nothing.
        Certificates.write(directory, second)
        yield* expectLogged("CertificateRenewed", 1)
        expect(lines.all).toHaveLength(3)
      }).pipe(Effect.provide(Logger.layer([lines.logger])))
    }
  )

  it.live.each(["certificate", "key"] as const)(
    "is refused with the cause if the %s is UTF-16 without a byte-order mark",
    (part) =>
      Effect.gen(function* () {
        const { first, paths } = yield* setUp
        writeFileSync(paths[part], first[part], "utf16le")
        expect((yield* Effect.flip(served(paths))).message).toContain("byte-order mark")
      })
  )

  it.live("loads despite a BOM, CRLF, UTF-16, comments and further certificates", () =>
    Effect.gen(function* () {
      const { first, paths, second } = yield* setUp
      const crlf = (text: string) => text.replaceAll("\n", "\r\n")
      const chain = `\uFEFFof the firm\n${first.certificate}\n${second.certificate}`
      writeFileSync(paths.certificate, crlf(chain))
      writeFileSync(paths.key, Buffer.from(`\uFEFF${crlf(first.key)}`, "utf16le"))
      const { current } = yield* served(paths)
      expect(current().chain).toBe(first.certificate + second.certificate)
    })
  )
})
