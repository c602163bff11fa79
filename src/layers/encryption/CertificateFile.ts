/**
 * The certificate that a node's operator gives it, taken anew when its files change (SPEC §21): nobody has
 * to tell the node.
 *
 * What must never happen: a certificate shown without its key, as between the two halves of a renewal; a
 * node that stops because one cannot be renewed. Proof: `test/layers/encryption/CertificateFile.test.ts`,
 * `test/e2e/Certificate.test.ts`.
 */
import { createPrivateKey, X509Certificate } from "node:crypto"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as SavedText from "../../domain/bytes/SavedText.ts"
import type { PrivateKey } from "../../domain/peer/NodeKey.ts"
import { type Certificate, ServerCertificate } from "../../services/encryption/ServerCertificate.ts"
import * as TelemetryLive from "../telemetry/TelemetryLive.ts"
import * as SecretFile from "./SecretFile.ts"

export interface Paths {
  readonly certificate: string
  readonly key: string
}

const cures = {
  ...SecretFile.cures,
  unreadable: "it cannot be read",
  noCertificate: "it has no certificate as PEM, which begins with -----BEGIN CERTIFICATE-----",
  noKey: "it has no private key as PEM that opens without a password",
  otherKey: "it is the key of another certificate"
}

/** Nothing is shown that was not shown before. */
export class CertificateUnusable extends Data.TaggedError("CertificateUnusable")<{
  readonly path: string
  readonly reason: keyof typeof cures
}> {
  override get message() {
    return `${this.path} cannot be used for TLS: ${cures[this.reason]}`
  }
}

/** Of a file; longer than a key, or a chain, that there is. */
const bytesMax = 64 * 1024

/** How often the files are looked at. */
const watchMillis = 10_000

/** Between what marks one certificate there is no dash. */
const blocks = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

const textOf = (content: Buffer): string =>
  Result.getOrElse(SavedText.decode(content.subarray(0, bytesMax)), () => "")

/** In memory that nobody clears: so it is with every key that is shown behind a handshake. */
const keyOf = (content: Buffer): Result.Result<PrivateKey, SecretFile.Unusable<"noKey">> =>
  Result.try({
    try: () => createPrivateKey(textOf(content)),
    catch: () => ({ reason: "noKey" })
  })

interface Chain {
  readonly chain: string
  readonly endsAtMillis: number
  readonly first: X509Certificate
}

const noCertificate = { reason: "noCertificate" } as const

const chainOf = (content: Buffer): Result.Result<Chain, typeof noCertificate> => {
  const found = textOf(content).match(blocks)
  if (found === null) return Result.fail(noCertificate)
  return Result.try({
    try: () => {
      const all = found.map((pem) => new X509Certificate(pem))
      const endsAtMillis = Math.min(...all.map(({ validTo }) => Date.parse(validTo)))
      return { chain: `${found.join("\n")}\n`, endsAtMillis, first: all[0]! }
    },
    catch: () => noCertificate
  })
}

const read = Effect.fnUntraced(function* (paths: Paths) {
  const unusable =
    (path: string) =>
    ({ reason }: { readonly reason: keyof typeof cures }) =>
      new CertificateUnusable({ path, reason })
  const { value } = yield* SecretFile.read(paths.certificate, bytesMax, chainOf, {
    isPublic: true
  }).pipe(Effect.mapError(unusable(paths.certificate)))
  const { value: key } = yield* SecretFile.read(paths.key, bytesMax, keyOf).pipe(
    Effect.mapError(unusable(paths.key))
  )
  const { first, ...chain } = value
  if (!first.checkPrivateKey(key)) return yield* unusable(paths.key)({ reason: "otherKey" })
  return { ...chain, key } satisfies Certificate
})

const isSame = (a: Certificate, b: Certificate) => a.chain === b.chain && a.key.equals(b.key)

/** Fails if it cannot be used now; later the last one that could be is kept. */
const watched = Effect.fnUntraced(function* (paths: Paths) {
  let current = yield* read(paths)
  let problem: string | undefined
  const look = Effect.gen(function* () {
    const found = yield* Effect.result(read(paths))
    const before = problem
    problem = Result.isFailure(found) ? found.failure.message : undefined
    if (problem !== undefined && problem !== before) {
      yield* TelemetryLive.log({ _tag: "CertificateNotRenewed", problem })
    }
    if (Result.isFailure(found) || isSame(found.success, current)) return
    current = found.success
    const endsAt = new Date(current.endsAtMillis).toISOString()
    yield* TelemetryLive.log({ _tag: "CertificateRenewed", endsAt })
  })
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep(watchMillis), look)))
  return ServerCertificate.of({ current: () => current })
})

export const layer = (paths: Paths): Layer.Layer<ServerCertificate, CertificateUnusable> =>
  Layer.effect(ServerCertificate, watched(paths))
