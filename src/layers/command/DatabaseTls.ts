/**
 * Keeps a command's TLS options up to date with the files of `sslrootcert`, `sslcert` and `sslkey`.
 *
 * The last usable set stays in use while the files are half replaced, or while their mount hangs.
 * Proof: `test/layers/command/DatabaseTls.test.ts`, `test/e2e/DatabaseUrls.test.ts`.
 */
import { createPrivateKey, X509Certificate } from "node:crypto"
import { createReadStream } from "node:fs"
import { stat } from "node:fs/promises"
import { buffer } from "node:stream/consumers"
import { type ConnectionOptions, createSecureContext, type SecureContext } from "node:tls"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as TextLines from "../../domain/base/bytes/TextLines.ts"
import type { Tls } from "../../domain/replication/postgres/DatabaseUrl.ts"
import * as LatestAnswer from "../base/runtime/LatestAnswer.ts"
import * as PathText from "../base/runtime/PathText.ts"
import * as UrgentWarning from "../base/runtime/UrgentWarning.ts"
import * as SecretFile from "../encryption/keys/SecretFile.ts"
import { DatabaseRefused } from "./Failure.ts"

export interface DatabaseTls {
  /** Mutable. The driver copies the options for each connection. */
  readonly options: ConnectionOptions
  /** Reads the files again, and updates `options`. */
  readonly renew: Effect.Effect<void>
}

/** The contents of `sslrootcert`, `sslcert` and `sslkey`. Node would take an empty string for no file. */
type Files = ReadonlyArray<Buffer | undefined>

/** Several times the size of a system's bundle of authorities. */
const bytesMax = 2 * 1024 * 1024
const subject = "sslrootcert, sslcert or sslkey of --database"

/** Fails if the files cannot be used at the start. */
export const make: (tls: Tls) => Effect.Effect<DatabaseTls, DatabaseRefused, Scope.Scope> =
  Effect.fnUntraced(
    function* (tls: Tls) {
      const paths = [tls.authorityFile, tls.certificateFile, tls.keyFile]
      const read = Effect.all(yield* Effect.forEach(paths, readerOf))
      let current = yield* read
      const options: ConnectionOptions = {
        secureContext: yield* contextOf(current, tls),
        rejectUnauthorized: tls.verifies !== "nothing",
        ...(tls.verifies === "authority" && { checkServerIdentity: () => undefined })
      }
      const replace = Effect.gen(function* () {
        const files = yield* read
        const changed = files.filter((file, index) => file?.equals(current[index]!) === false)
        if (changed.length === 0) return
        if (!changed.every(isWholePem))
          return yield* Effect.fail("a file is not complete and valid PEM")
        const context = yield* contextOf(files, tls)
        if (!isPair(files)) return yield* Effect.fail("the key does not match the certificate")
        options.secureContext = context
        current = files
      })
      let lastProblem: string | undefined
      const report = (problem: string | undefined): Effect.Effect<void> => {
        const isNew = problem !== undefined && problem !== lastProblem
        lastProblem = problem
        return isNew ? UrgentWarning.log(notRenewed(problem)) : Effect.void
      }
      const renew = yield* LatestAnswer.make(
        Effect.matchEffect(replace, { onSuccess: () => report(undefined), onFailure: report }),
        notRenewed("a read hangs, so check the mount")
      )
      // Only the first call waits for a read that hangs.
      yield* renew
      return { options, renew }
    },
    Effect.mapError((why) => new DatabaseRefused({ message: `cannot use ${subject}: ${why}` }))
  )

const notRenewed = (problem: string): string =>
  `cannot renew ${subject}: ${problem}; the previous files stay in use`

const cures = { ...SecretFile.cures, tooLarge: "it is too large" }

/** Returns the effect that reads a file. A pipe can be read only once, so its content is kept. */
const readerOf = Effect.fnUntraced(function* (
  path: string | undefined
): Effect.fn.Return<Effect.Effect<Buffer | undefined, string>> {
  if (path === undefined) return Effect.undefined
  const piped = yield* Effect.promise(() =>
    stat(path)
      .then((status) =>
        status.isFile() ? undefined : buffer(createReadStream(path, { end: bytesMax }))
      )
      // The read below reports the problem.
      .catch(() => undefined)
  )
  if (piped !== undefined)
    return Effect.mapError(Effect.fromResult(utf8Of(piped)), ({ reason }) => cures[reason])
  // This can touch the mount synchronously, so it must not run at a renewal.
  const name = PathText.of(path)
  return Effect.mapError(
    SecretFile.read(path, bytesMax, utf8Of, { isPublic: true }),
    ({ reason }) => `${name}: ${cures[reason]}`
  )
})

/** OpenSSL reads no UTF-16. It skips the text around a PEM block, which can be in any encoding. */
const utf8Of = (bytes: Buffer): Result.Result<Buffer, { readonly reason: "tooLarge" }> =>
  bytes.length > bytesMax
    ? Result.fail({ reason: "tooLarge" })
    : Result.succeed(Buffer.from(Result.getOrElse(TextLines.decode(bytes), () => bytes.toString())))

const contextOf = ([ca, cert, key]: Files, tls: Tls): Effect.Effect<SecureContext, string> =>
  Effect.try({
    try: () => createSecureContext({ ca, cert, key, minVersion: tls.minVersion }),
    catch: (cause) => (cause as Error).message
  })

/** Node accepts a file of authorities that is empty, cut off or garbled. */
function isWholePem(file: Buffer | undefined): boolean {
  const text = String(file)
  const isCertificate = Result.isSuccess(Result.try(() => new X509Certificate(text)))
  if (!isCertificate && !text.includes("PRIVATE KEY")) return false
  const endCount = text.match(/-----END [\w ]+-----/g)?.length
  return endCount !== undefined && endCount === text.match(/-----BEGIN/g)?.length
}

/** Node compares a key only with a certificate of the same algorithm. */
function isPair([, certificate, key]: Files): boolean {
  if (certificate === undefined || key === undefined) return true
  const matches = () => new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key))
  return Result.getOrElse(Result.try(matches), () => false)
}
