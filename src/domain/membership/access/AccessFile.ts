/**
 * The file that a client needs to connect: the cluster's addresses, the cluster's fingerprint, and the
 * client's private key (SPEC §21).
 *
 * The file is JSON, so you can edit the addresses by hand. The private key is never printed. Proof:
 * `AccessFile.test.ts`.
 */
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as TextLines from "../../base/bytes/TextLines.ts"
import * as Endpoint from "../../Endpoint.ts"
import { Pin } from "../../Ids.ts"
import * as JoinSecret from "../../replication/peer/JoinSecret.ts"
import type { PrivateKey } from "../../replication/peer/NodeKey.ts"
import * as Target from "../../server/api/Target.ts"

/** A client's private key, and the fingerprint with which the client verifies the cluster. */
export interface Credentials {
  readonly key: PrivateKey
  readonly fingerprint: Pin
}

export interface AccessFile extends Credentials {
  readonly endpoints: ReadonlyArray<Endpoint.Endpoint>
  /** How long a new client waits for an answer at `endpoints`. Read it through {@link waitMillisAt}. */
  readonly waitMillis?: number
}

/** What a client knows of its access file. */
export type Known = Credentials & Partial<AccessFile>

/** The `waitSeconds` of a database service's files. It outlasts the takeover after a crash. */
export const waitSecondsDefault = 30
/** A longer wait is cut to this, and not refused, because earlier releases accept any value. */
const waitSecondsMax = 300

const Endpoints = Schema.NonEmptyArray(
  Schema.String.check(Schema.makeFilter((text) => Endpoint.parse(text) !== undefined))
)
const WaitSeconds = Schema.Finite.check(Schema.isGreaterThanOrEqualTo(0))

const Content = Schema.Struct({
  version: Schema.Literal(1),
  /** The client's name. It is informational only. */
  name: Schema.String,
  endpoints: Endpoints,
  /** A service on a database refuses connections at its standbys, and during a takeover. */
  waitSeconds: Schema.optionalKey(WaitSeconds),
  fingerprint: Pin,
  secret: Schema.String
})
export type Content = typeof Content.Type

/** The maximum size of an access file. It leaves room for the addresses of the largest possible cluster. */
export const bytesMax = 64 * 1024

export const format = (content: Omit<Content, "version">): string =>
  `${JSON.stringify({ version: 1, ...content }, undefined, 2)}\n`

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(Content))
const decodeFields = Schema.decodeUnknownOption(
  Schema.fromJsonString(Schema.Record(Schema.String, Schema.Unknown))
)

/** Parses an access file, in any encoding that `TextLines` accepts. Returns `undefined` if it is invalid. */
export function parse(bytes: Uint8Array): AccessFile | undefined {
  const text = Result.getSuccess(TextLines.decode(bytes))
  const content = Option.getOrUndefined(Option.flatMap(text, decode))
  if (content === undefined) return undefined
  const { fingerprint, secret, waitSeconds = 0 } = content
  const key = JoinSecret.parse(secret)
  const endpoints = content.endpoints.flatMap((endpoint) => Endpoint.parse(endpoint) ?? [])
  const waitMillis = Math.min(waitSeconds, waitSecondsMax) * 1_000
  return key && { endpoints, fingerprint, key, waitMillis }
}

const endpointsForm =
  '`endpoints` must be a list of HOST:PORT strings, such as ["a.example:7070", "b.example:7070"]'

/**
 * Describes the slip in a file that `parse` refuses, if it lies in the encoding or in a field that people
 * edit. The result never quotes the file, because a slip can put the secret anywhere.
 */
export function slipIn(bytes: Uint8Array): string | undefined {
  const decoded = TextLines.decode(bytes)
  // Binary data is some other file, and not a slip.
  if (Result.isFailure(decoded))
    return decoded.failure.reason === "notUtf8" ? undefined : decoded.failure.message
  const text = decoded.success
  if (!text.includes('"secret"') || !text.trimEnd().endsWith("}")) return undefined
  const fields = Option.getOrUndefined(decodeFields(text))
  if (fields === undefined)
    return `it is not valid JSON, so check its quotes and commas; ${endpointsForm}`
  const { endpoints, fingerprint, waitSeconds = 0 } = fields
  if (!Schema.is(Endpoints)(endpoints)) return `its field ${endpointsForm}`
  if (!Schema.is(WaitSeconds)(waitSeconds))
    return `its field \`waitSeconds\` must be a number from 0 to ${waitSecondsMax}, without quotes`
  if (!Schema.is(Pin)(fingerprint))
    return "its field `fingerprint` must be 64 hexadecimal digits, in lower case"
  return undefined
}

/** Returns the file's wait if the file lists every target, and 0 otherwise. */
export function waitMillisAt(
  file: Known | undefined,
  targets: ReadonlyArray<Target.Target>
): number {
  const { endpoints = [], waitMillis = 0 } = file ?? {}
  const listed = new Set(endpoints.map(Endpoint.format))
  return targets.every((target) => listed.has(Target.format(target))) ? waitMillis : 0
}
