/**
 * What a client is given: where the cluster is, by what it is known, and the key by which the client is
 * known (SPEC §21).
 *
 * JSON, so that addresses can be changed by hand. What must never happen: the key of a client printed.
 * Proof: `AccessFile.test.ts`.
 */
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as SavedText from "../bytes/SavedText.ts"
import * as Endpoint from "../Endpoint.ts"
import { Pin } from "../Ids.ts"
import * as JoinSecret from "../peer/JoinSecret.ts"
import type { PrivateKey } from "../peer/NodeKey.ts"

/** How a client shows itself, and by what it knows the cluster. */
export interface Credentials {
  readonly key: PrivateKey
  readonly fingerprint: Pin
}

export interface AccessFile extends Credentials {
  readonly endpoints: ReadonlyArray<Endpoint.Endpoint>
}

const Content = Schema.Struct({
  version: Schema.Literal(1),
  /** Of the client; for people. */
  name: Schema.String,
  endpoints: Schema.NonEmptyArray(Schema.String),
  fingerprint: Pin,
  secret: Schema.String
})
export type Content = typeof Content.Type

/** Longer than a file with the addresses of every member that there can be. */
export const bytesMax = 64 * 1024

export const format = (content: Omit<Content, "version">): string =>
  `${JSON.stringify({ version: 1, ...content }, undefined, 2)}\n`

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(Content))

/** As people save it; `undefined` if it is none, or not whole. */
export function parse(bytes: Uint8Array): AccessFile | undefined {
  const text = Result.getOrUndefined(SavedText.decode(bytes))
  const content = text === undefined ? undefined : Option.getOrUndefined(decode(text))
  if (content === undefined) return undefined
  const key = JoinSecret.parse(content.secret)
  const endpoints = content.endpoints.flatMap((endpoint) => Endpoint.parse(endpoint) ?? [])
  const isWhole = endpoints.length === content.endpoints.length
  const { fingerprint } = content
  return isWhole && key !== undefined ? { endpoints, fingerprint, key } : undefined
}
