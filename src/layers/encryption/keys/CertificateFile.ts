/**
 * The TLS certificate that the operator provides. The node reloads it automatically when the certificate file
 * or the private key file changes (SPEC §21).
 *
 * If only one of the two files has been replaced so far, the node keeps serving the old certificate and key.
 * A failed reload never stops the node.
 * Proof: `test/layers/encryption/keys/CertificateFile.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import { createPrivateKey, X509Certificate } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as TextLines from "../../../domain/base/bytes/TextLines.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { PrivateKey } from "../../../domain/replication/peer/NodeKey.ts"
import {
  type Certificate,
  ServerCertificate
} from "../../../services/encryption/ServerCertificate.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as TelemetryLive from "../../base/telemetry/TelemetryLive.ts"
import * as SecretFile from "./SecretFile.ts"

/** The two PEM files of a TLS certificate. */
export interface Paths {
  /** The path of the certificate. */
  readonly certificate: string
  /** The path of the certificate's private key. */
  readonly key: string
}

const problems = {
  ...SecretFile.cures,
  notText: "it is not PEM text in UTF-8. It may be DER, or UTF-16 without a byte-order mark",
  noCertificate: "it contains no PEM certificate (expected a -----BEGIN CERTIFICATE----- block)",
  noKey: "it contains no PEM private key, or the key is protected by a password",
  otherKey: "this private key does not match the certificate"
}

/** The certificate or its key cannot be used. A running node keeps serving the previous certificate. */
export class CertificateUnusable extends ReadableError.Tagged("CertificateUnusable")<{
  readonly path: string
  readonly reason: keyof typeof problems
}> {
  override get message() {
    return `${this.path} cannot be used for TLS: ${problems[this.reason]}`
  }
}

/** The size limit for either file. No real private key or certificate chain is this large. */
const bytesMax = 64 * 1024

/** The interval at which the files are checked for changes. */
const watchMillis = 10_000

/** Matches each PEM certificate. The base64 text between the BEGIN and END lines never contains a dash. */
const blocks = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Returns a decoder that passes a file's text to `parse`. */
const fromText =
  <A, Reason>(parse: (text: string) => Result.Result<A, SecretFile.Unusable<Reason>>) =>
  (content: Buffer): Result.Result<A, SecretFile.Unusable<Reason | "notText">> => {
    const text = TextLines.decode(content.subarray(0, bytesMax))
    return Result.isFailure(text) ? Result.fail({ reason: "notText" }) : parse(text.success)
  }

/** Parses the private key. Like every key that TLS uses, this key is never wiped from memory. */
const keyOf = (text: string): Result.Result<PrivateKey, SecretFile.Unusable<"noKey">> =>
  Result.try({
    try: () => createPrivateKey(text),
    catch: () => ({ reason: "noKey" })
  })

const noCertificate = { reason: "noCertificate" } as const

const chainOf = (text: string) => {
  const pems = text.match(blocks)
  if (pems === null) return Result.fail(noCertificate)
  return Result.try({
    try: () => {
      const all = pems.map((pem) => new X509Certificate(pem))
      const endsAtMillis = Math.min(...all.map(({ validTo }) => Date.parse(validTo)))
      return { chain: `${pems.join("\n")}\n`, endsAtMillis, first: all[0]! }
    },
    catch: () => noCertificate
  })
}

const read = Effect.fnUntraced(function* (paths: Paths) {
  const unusable =
    (path: string) =>
    ({ reason }: { readonly reason: keyof typeof problems }) =>
      new CertificateUnusable({ path: PathText.of(path), reason })
  const value = yield* SecretFile.read(paths.certificate, bytesMax, fromText(chainOf), {
    isPublic: true
  }).pipe(Effect.mapError(unusable(paths.certificate)))
  const key = yield* SecretFile.read(paths.key, bytesMax, fromText(keyOf)).pipe(
    Effect.mapError(unusable(paths.key))
  )
  const { first, ...chain } = value
  if (!first.checkPrivateKey(key)) return yield* unusable(paths.key)({ reason: "otherKey" })
  return { ...chain, key } satisfies Certificate
})

const isSame = (a: Certificate, b: Certificate) => a.chain === b.chain && a.key.equals(b.key)

/**
 * Loads the certificate, and reloads it when its files change. Fails if the files are unusable at start-up.
 * If a later reload fails, the previous certificate is kept.
 */
const watch = Effect.fnUntraced(function* (paths: Paths) {
  let current = yield* read(paths)
  let problem: string | undefined
  const reload = Effect.gen(function* () {
    const result = yield* Effect.result(read(paths))
    const before = problem
    problem = Result.isFailure(result) ? result.failure.message : undefined
    if (problem !== undefined && problem !== before) {
      yield* TelemetryLive.log({ _tag: "CertificateNotRenewed", problem })
    }
    if (Result.isFailure(result) || isSame(result.success, current)) return
    current = result.success
    const endsAt = new Date(current.endsAtMillis).toISOString()
    yield* TelemetryLive.log({ _tag: "CertificateRenewed", endsAt })
  })
  yield* Periodic.every("certificate reload", watchMillis, reload)
  return ServerCertificate.of({ current: () => current })
})

export const layer = (paths: Paths): Layer.Layer<ServerCertificate, CertificateUnusable> =>
  Layer.effect(ServerCertificate, watch(paths))
