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
import * as TextLines from "../bytes/TextLines.ts"
import * as Endpoint from "../Endpoint.ts"
import { Pin } from "../Ids.ts"
import * as JoinSecret from "../peer/JoinSecret.ts"
import type { PrivateKey } from "../peer/NodeKey.ts"

/** A client's private key, and the fingerprint with which the client verifies the cluster. */
export interface Credentials {
  readonly key: PrivateKey
  readonly fingerprint: Pin
}

export interface AccessFile extends Credentials {
  readonly endpoints: ReadonlyArray<Endpoint.Endpoint>
}

const Content = Schema.Struct({
  version: Schema.Literal(1),
  /** The client's name. It is informational only. */
  name: Schema.String,
  endpoints: Schema.NonEmptyArray(Schema.String),
  fingerprint: Pin,
  secret: Schema.String
})
export type Content = typeof Content.Type

/** The maximum size of an access file. It leaves room for the addresses of the largest possible cluster. */
export const bytesMax = 64 * 1024

export const format = (content: Omit<Content, "version">): string =>
  `${JSON.stringify({ version: 1, ...content }, undefined, 2)}\n`

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(Content))

/** Parses an access file, in any encoding that `TextLines` accepts. Returns `undefined` if it is invalid. */
export function parse(bytes: Uint8Array): AccessFile | undefined {
  const text = Result.getOrUndefined(TextLines.decode(bytes))
  const content = text === undefined ? undefined : Option.getOrUndefined(decode(text))
  if (content === undefined) return undefined
  const key = JoinSecret.parse(content.secret)
  const endpoints = content.endpoints.flatMap((endpoint) => Endpoint.parse(endpoint) ?? [])
  const areEndpointsValid = endpoints.length === content.endpoints.length
  const { fingerprint } = content
  return areEndpointsValid && key !== undefined ? { endpoints, fingerprint, key } : undefined
}
