/**
 * Logs which client asks for which key under the chosen prefixes, and each change that this member confirms
 * (SPEC §21). `Authorization` wraps the handler of every request in it, whatever the way in.
 *
 * Only the member that the client is connected to logs a request.
 * Proof: `test/layers/server/rpc/AccessLog.test.ts`, `test/e2e/AccessLog.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Headers from "effect/http/Headers"
import * as Result from "effect/Result"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import * as TouchedKeys from "../../../domain/membership/access/TouchedKeys.ts"
import * as PrintableText from "../../../domain/PrintableText.ts"
import * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import {
  find,
  type PayloadOf,
  roleOf,
  type SuccessOf
} from "../../../domain/server/api/Operations.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import * as AccessLines from "./AccessLines.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import type { CallerRequest } from "./PermissionGuard.ts"
import * as Requests from "./Requests.ts"

/** Wraps the handler of a request. Run the result only once the request is authorized. */
export type Wrap = <A, E>(
  handler: Effect.Effect<A, E>,
  incoming: CallerRequest,
  headers: Headers.Headers
) => Effect.Effect<A, E>

/** The access log of a server, or `undefined` if it is off. A program's own calls have none. */
export const AccessLog: Context.Reference<Wrap | undefined> = Context.Reference<Wrap | undefined>(
  "sealog/AccessLog",
  { defaultValue: () => undefined }
)

/** The other end of the connection that the current fiber serves. */
export const RemoteAddress: Context.Reference<string> = Context.Reference("sealog/RemoteAddress", {
  defaultValue: () => "unknown"
})

/** Returns `undefined` without a prefix. */
export const make = Effect.fnUntraced(function* (texts: ReadonlyArray<string>) {
  if (texts.length === 0) return undefined
  yield* warnOfSlips(texts)
  const prefixes = TouchedKeys.prefixesOf(texts)
  const { current } = yield* AccessAdmin
  const isFromPeer = yield* Requests.makeIsFromPeer
  const log = yield* AccessLines.make

  const wrap: Wrap = (handler, incoming, headers) =>
    Effect.withFiber((fiber) => {
      if (isFromPeer(fiber.getRef(ConnectionKind) === "member", headers)) return handler
      const calls = callsOf(incoming).flatMap(({ payload, tag }, place) => {
        const requested = TouchedKeys.requestedBy(prefixes, tag, payload)
        return requested.length === 0 ? [] : [{ payload, place, requested, tag }]
      })
      if (calls.length === 0) return handler
      const caller = AccessPolicy.nameOf(current(), incoming.caller)
      const client = { caller, address: fiber.getRef(RemoteAddress) }
      // The calls of a frame are not authorized yet.
      const refusalOf = AccessPolicy.judgeOf(current(), incoming.caller)
      for (const { payload, requested, tag } of calls) {
        if (refusalOf(tag, payload) !== undefined) continue
        for (const fields of requested) log("KeyRequested", { ...client, ...fields })
      }
      const writes = calls.filter(({ tag }) => find(tag)?.keys && roleOf(tag) !== "read")
      if (writes.length === 0) return handler
      return Effect.map(handler, (response) => {
        for (const { payload, place } of writes) {
          const answer = answerOf(incoming, response, place)
          for (const fields of TouchedKeys.changedBy(prefixes, payload, answer))
            log("KeyChanged", { ...client, ...fields })
        }
        return response
      })
    })
  return wrap
})

/** Characters of patterns and lists. They cause only a warning, because a key may contain them too. */
const literalCharacters: ReadonlyArray<readonly [pattern: RegExp, name: string]> = [
  [/\*/, "the *"],
  [/^\^/, "the ^"],
  [/,/, "the comma"],
  [/;/, "the semicolon"],
  [/\s/, "the space"],
  [/^["']|["']$/, "the quote"]
]

const warnOfSlips = Effect.fnUntraced(function* (texts: ReadonlyArray<string>) {
  if (texts.includes("")) {
    yield* Effect.logWarning(
      "the access log has an empty prefix, so it logs the name of every requested key in plaintext"
    )
  }
  const slips = literalCharacters.filter(([pattern]) => texts.some((text) => pattern.test(text)))
  if (slips.length === 0) return
  const prefixes = texts.map((text) => PrintableText.inLine(`'${text}'`)).join(" and ")
  yield* Effect.logWarning(
    `the access log covers only keys that begin with exactly ${prefixes}, including ${slips.map(([, name]) => name).join(" and ")}; write each prefix without a pattern, as in shop/, and pass several prefixes separately`
  )
})

interface Call {
  readonly tag: string
  readonly payload: unknown
}

/** Returns each call of a frame as if it had been sent alone. */
function callsOf({ payload, request }: CallerRequest): ReadonlyArray<Call> {
  if (request === "KvGetAll")
    return (payload as PayloadOf<"KvGetAll">).keys.map((key) => ({
      tag: "KvGet",
      payload: { key }
    }))
  if (request !== "KvWriteAll") return [{ tag: request, payload }]
  const { writes } = payload as PayloadOf<"KvWriteAll">
  return writes.map(({ command }) => ({ tag: AccessPolicy.tagOf(command), payload: command }))
}

/** A call that has failed within a frame has an empty answer. */
function answerOf(
  { request }: CallerRequest,
  response: unknown,
  place: number
): TouchedKeys.Answer {
  if (request !== "KvWriteAll") return response as TouchedKeys.Answer
  const answer = (response as SuccessOf<"KvWriteAll">).answers[place]
  if (!(answer instanceof Uint8Array)) return {}
  return Result.getOrElse(KvFrame.decodeResult(answer), () => ({})) as TouchedKeys.Answer
}
