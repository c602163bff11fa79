/** Sends a step through each way in, as a user would, and returns the answer in the form of the model. */
import { isUtf8 } from "node:buffer"
import { writeFile } from "node:fs/promises"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import {
  type ConnectedClient,
  KvSpan,
  KvStore,
  type KvTxnOptions,
  type LeaseId,
  type Revision,
  type Watch
} from "../../../src/client.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import * as KvModify from "../../../src/layers/library/values/KvModify.ts"
import { KvOperation } from "../../../src/layers/library/values/KvParts.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import type { Ask } from "../../support/ServedGateway.ts"
import type { Bounds, Compare, Operation, Step, Txn } from "./Model.ts"

/** A way either returns an answer or rejects with a tagged error. */
export type Way = (step: Step, lease: LeaseId) => Promise<unknown>

const bytesOf = (text: string) => Buffer.from(text, "latin1")
const base64Of = (text: string) => bytesOf(text).toString("base64")
const textOf = (text: string) => (isUtf8(bytesOf(text)) ? bytesOf(text).toString() : undefined)
const textOrBytes = (text: string) => textOf(text) ?? bytesOf(text)
type Put = Extract<Operation, { _tag: "Put" }>
const lifetimeOf = ({ expiresAt, isLeased, ttlSeconds }: Put, lease: LeaseId) => ({
  lease: isLeased ? lease : undefined,
  expiresAt,
  ttlSeconds
})
const optionsOf = (put: Put, lease: LeaseId) => {
  const { ttlSeconds, ...others } = lifetimeOf(put, lease)
  return { ...others, ttl: ttlSeconds && 1_000 * ttlSeconds }
}
const withExpiry = true
const selectionOf = (step: Exclude<Step, Txn>): ReadonlyArray<readonly [string, string]> =>
  Object.entries("bounds" in step ? step.bounds : { key: step.key })
const selectionOptionsOf = (step: Exclude<Step, Txn>): object =>
  Object.fromEntries(selectionOf(step).map(([name, key]) => [name, textOrBytes(key)]))
const spanOf = ({ from, prefix = "", until }: Bounds): KvSpan =>
  ({
    ...KvSpan.prefix(bytesOf(prefix)),
    ...((from ?? until) === undefined
      ? {}
      : KvSpan.between(bytesOf(from ?? ""), bytesOf(until ?? "")))
  }) as KvSpan

/** Keeps the fields that all ways share. JSON holds bytes as base64, and also as text if possible. */
// biome-ignore lint/suspicious/noExplicitAny: the answers of all ways pass through here
export function normalize(answer: any = {}): object {
  if (answer.error !== undefined) return answer.error === "NotFound" ? {} : { error: answer.error }
  const inner = answer.put ?? answer.delete ?? answer.get ?? answer.found
  if (typeof inner === "object") return normalize(inner)
  const bytesAt = (name: string) => {
    const field = answer[`${name}Base64`] ?? answer[name]
    if (field === undefined) return undefined
    const bytes = Buffer.from(field, "base64").toString("latin1")
    const isTextWrong = `${name}Base64` in answer && answer[name] !== textOf(bytes)
    return isTextWrong ? "the text differs from the base64" : bytes
  }
  const isChange = answer.change !== undefined || answer._tag === "Put"
  const isResult = answer._tag === "Written" || answer._tag === "Deleted"
  return {
    key: bytesAt("key"),
    value: bytesAt("value"),
    continuation: bytesAt("continuation"),
    revision: isResult ? undefined : answer.revision,
    createRevision: isChange ? undefined : answer.createRevision,
    isLeased: answer.lease ? true : undefined,
    expiresAt: answer.expiresAt,
    deleted: answer.deleted,
    count: answer.count,
    deletedCount: answer.deletedCount,
    succeeded: answer.succeeded,
    // With `keysOnly`, JSON omits the value, and the library leaves it empty.
    entries: answer.entries?.map((entry: object) =>
      normalize("valueBase64" in entry ? entry : { value: "", ...entry })
    ),
    results: answer.results?.map(normalize),
    changes: answer.changes?.map(normalize)
  }
}

function txnOf(txn: Txn, lease: LeaseId, encode: typeof textOrBytes): KvTxnOptions {
  const partOf = (part: Compare | Operation) =>
    (part._tag === "Put" && (part.expiresAt ?? part.ttlSeconds) !== undefined
      ? KvOperation.put(encode(part.key), encode(part.value), optionsOf(part, lease))
      : {
          ...part,
          key: encode(part.key),
          value: "value" in part ? encode(part.value) : undefined,
          lease: part._tag === "Put" && part.isLeased ? lease : undefined
        }) as never
  return {
    compares: txn.compares.map(partOf),
    onSuccess: txn.onSuccess.map(partOf),
    onFailure: txn.onFailure.map(partOf)
  }
}

export const services =
  (store: KvStore["Service"], watch: Watch["Service"]): Way =>
  (step, lease) => {
    const run = Effect.runPromiseWith(Context.make(KvStore, store))
    switch (step._tag) {
      case "Put":
        return run(Kv.put(bytesOf(step.key), bytesOf(step.value), optionsOf(step, lease)))
      case "Get":
        return run(store.get(bytesOf(step.key), { withExpiry, stale: step.stale === true }))
      case "Delete":
        return run(store.delete(bytesOf(step.key)))
      case "Txn":
        return run(Kv.txn(txnOf(step, lease, bytesOf)))
      case "Range": {
        const { bounds, continuation: last, keysOnly, limit, reverse, stale = false } = step
        return run(
          store.range({
            span: spanOf(bounds),
            stale,
            limit,
            keysOnly,
            reverse,
            withExpiry,
            continuation: last ? bytesOf(last) : undefined
          })
        )
      }
      case "Count":
        return run(Effect.map(Kv.count(selectionOptionsOf(step)), (count) => ({ count })))
      case "DeleteRange":
        return run(Kv.deleteRange(selectionOptionsOf(step)))
      case "Modify":
        return run(
          KvModify.run(store, { key: bytesOf(step.key) }, (entry) => {
            const bytes = Buffer.concat([entry?.value ?? Buffer.of(), bytesOf(step.value)])
            return Effect.succeed({ bytes, result: { value: bytes } })
          })
        )
      case "Watch": {
        const sets = watch.changes({
          span: "key" in step ? KvSpan.key(bytesOf(step.key)) : spanOf(step.bounds),
          from: step.revision as Revision
        })
        return run(Effect.map(Stream.runHead(sets), Option.getOrThrow))
      }
    }
  }

export const promises =
  (client: ConnectedClient): Way =>
  async (step, lease) => {
    switch (step._tag) {
      case "Put":
        return client.put(textOrBytes(step.key), textOrBytes(step.value), optionsOf(step, lease))
      case "Get":
        return client.get(textOrBytes(step.key), { withExpiry, stale: step.stale })
      case "Delete":
        return client.delete(textOrBytes(step.key))
      case "Txn":
        return client.txn(txnOf(step, lease, textOrBytes))
      case "Range": {
        const continuation = step.continuation ? bytesOf(step.continuation) : undefined
        return client.range({
          ...selectionOptionsOf(step),
          stale: step.stale,
          limit: step.limit,
          keysOnly: step.keysOnly,
          reverse: step.reverse,
          continuation,
          withExpiry
        })
      }
      case "Count":
        return { count: await client.count(selectionOptionsOf(step)) }
      case "DeleteRange":
        return client.deleteRange(selectionOptionsOf(step))
      case "Modify": {
        const value = await client.modify(
          textOrBytes(step.key),
          (text = "") => text + textOf(step.value)
        )
        return { value: Buffer.from(value!) }
      }
      case "Watch": {
        const revision = step.revision as Revision
        const options = { ...selectionOptionsOf(step), revision }
        const sets =
          revision % 2 === 1 ? client.watch(options) : (await client.subscribe(options)).changes
        for await (const set of sets) return set
        return undefined
      }
    }
  }

const fieldOf = (name: string, bytes: string, wrap = (text: string): unknown => text) => {
  const text = textOf(bytes)
  return text === undefined ? { [`${name}Base64`]: wrap(base64Of(bytes)) } : { [name]: wrap(text) }
}

function jsonOf({ compares, onFailure, onSuccess }: Txn, lease: LeaseId): string {
  const describe = (part: Compare | Operation) => {
    const key = fieldOf("key", part.key)
    switch (part._tag) {
      case "Exists":
        return { ...key, exists: part.exists }
      case "Revision":
        return { ...key, revision: { [part.operator]: part.revision } }
      case "Value":
        return { ...key, ...fieldOf("value", part.value, (text) => ({ [part.operator]: text })) }
      case "Put":
        return { put: { ...key, ...fieldOf("value", part.value), ...lifetimeOf(part, lease) } }
      default:
        return { [part._tag.toLowerCase()]: key }
    }
  }
  const list = (parts: ReadonlyArray<Compare | Operation>) => JSON.stringify(parts.map(describe))
  return `{"compare":${list(compares)},"then":${list(onSuccess)},"else":${list(onFailure)}}`
}

/** The parameters of a URL or a command. Keys are text, unless one of them needs base64. */
function parametersOf(step: Exclude<Step, Txn>, canCarry: (key: string) => boolean) {
  const keys = selectionOf(step)
  const isBase64 = keys.some(([, key]) => textOf(key) === undefined || !canCarry(key))
  const parameters = Object.fromEntries(
    keys.map(([name, key]) => [name, isBase64 ? base64Of(key) : textOf(key)!])
  )
  if ("stale" in step) parameters.stale = `${step.stale}`
  if (step._tag === "Watch") parameters.revision = `${step.revision}`
  if (step._tag === "Range") {
    parameters.limit = `${step.limit}`
    if (step.reverse) parameters.reverse = "true"
    if (step.keysOnly) parameters.keysOnly = "true"
    if (step.continuation) parameters.continuation = base64Of(step.continuation)
  }
  return { isBase64, parameters }
}

export const http =
  (ask: Ask): Way =>
  async (step, lease) => {
    if (step._tag === "Txn") return (await ask("POST /v1/txn", jsonOf(step, lease))).body
    const { isBase64, parameters } = parametersOf(step, () => true)
    if (step._tag === "Range" || step._tag === "Watch") {
      const route = step._tag === "Range" ? "keys" : "watch"
      return (await ask(`GET /v1/${route}?${new URLSearchParams(parameters)}&base64=${isBase64}`))
        .body
    }
    // A read escapes all that it can, and a write escapes only what it must.
    const { key = "", ...others } = parameters
    const query = new URLSearchParams({ ...others, base64: `${isBase64}` })
    const name =
      step._tag === "Get"
        ? encodeURIComponent(key)
        : encodeURI(key).replace(/[?#]/g, encodeURIComponent)
    const body =
      step._tag === "Put"
        ? { ...fieldOf("value", step.value), ...lifetimeOf(step, lease) }
        : undefined
    return (await ask(`${step._tag.toUpperCase()} /v1/keys/${name}?${query}`, body)).body
  }

function lifetimeFlagsOf({ expiresAt, isLeased, ttlSeconds }: Put, lease: LeaseId) {
  if (expiresAt !== undefined) return [`--expires-at=${expiresAt}`]
  if (ttlSeconds !== undefined) return [`--ttl=${ttlSeconds}s`]
  return isLeased ? ["--lease", lease] : []
}

export const commandLine =
  (address: string, valuePath: string): Way =>
  async (step, lease) => {
    const commands: Record<string, ReadonlyArray<string>> = {
      Count: ["range", "--count"],
      DeleteRange: ["delete"]
    }
    const line = [
      "kv",
      ...(commands[step._tag] ?? [step._tag.toLowerCase()]),
      "--json",
      "--endpoint",
      address
    ]
    let input = ""
    if (step._tag === "Txn") input = jsonOf(step, lease)
    else {
      const canCarry = (text: string) => !text.includes("\0") && !text.includes("\xef\xbf\xbd")
      const {
        isBase64,
        parameters: { key, keysOnly, ...flags }
      } = parametersOf(step, canCarry)
      line.push(...Object.entries(flags).map(([name, text]) => `--${name}=${text}`))
      if (keysOnly) line.push("--keys-only")
      if (isBase64) line.push("--key-base64")
      const operands = key === undefined ? [] : ["--", key]
      if (step._tag === "Put") {
        line.push(...lifetimeFlagsOf(step, lease))
        const text = textOf(step.value)
        if (text === "-") input = text
        if (text !== undefined && text.length < 4_096 && canCarry(step.value)) operands.push(text)
        else {
          await writeFile(valuePath, bytesOf(step.value))
          line.push("--file", valuePath)
        }
      }
      line.push(...operands)
    }
    const output = Effect.gen(function* () {
      const { end, lines } = yield* CommandInProcess.start(line, { input })
      const all = Effect.map(end, ({ stderr, stdout }) => stdout || stderr)
      return yield* step._tag === "Watch"
        ? Effect.catch(Effect.map(lines(1), String), () => all)
        : all
    })
    return JSON.parse(await Effect.runPromise(Effect.scoped(output)))
  }
