/**
 * Checks a request after its caller is authenticated, and before its body is decoded.
 *
 * A few megabytes of JSON can describe millions of objects. One pass over the bytes refuses such a body
 * without creating them. Proof: `test/layers/http/KvHttpRequests.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import type { IncomingMessage } from "node:http"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as ByteSize from "effect/ByteSize"
import * as Effect from "effect/Effect"
import * as HttpIncomingMessage from "effect/http/HttpIncomingMessage"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Layer from "effect/Layer"
import * as Limits from "../../domain/Limits.ts"
import * as JsonSource from "../../domain/store/kv/JsonSource.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as MemoryShares from "./MemoryShares.ts"
import * as Preconditions from "./Preconditions.ts"

/** The size limit of a request body. It is large enough for any transaction, even with base64 values. */
export const bodyBytesMax = 2 * Limits.requestBytesMax
/** A read-only token may request a ticket, so that body has room for little more than one key. */
const ticketBytesMax = 16 * Limits.keyBytesMax
/** A valid transaction is nested 4 deep, and has fewer than 2,000 fields and list items. */
const depthMax = 16
const itemsMax = 8_192

const conditionalEndpoints = new Set(["get", "put", "delete", "range", "holder"])

/** The part of an endpoint's definition that selects its checks. */
export interface Endpoint {
  readonly identifier: string
  readonly payload: { readonly size: number }
}

/** Also reads the body, if the endpoint has one. */
export const check = Effect.fnUntraced(function* ({
  identifier,
  payload
}: Endpoint): Effect.fn.Return<
  void,
  KvHttpApi.Refused | KvHttpApi.TooLarge | KvHttpApi.NotNow,
  HttpServerRequest.HttpServerRequest
> {
  const request = yield* HttpServerRequest.HttpServerRequest
  const headers = request.headers as Preconditions.Headers
  if (Preconditions.isConditional(headers) && !conditionalEndpoints.has(identifier)) {
    return yield* KvHttpApi.invalid(
      "this route does not support If-Match or If-None-Match; in a transaction, use `compare`"
    )
  }
  if (payload.size === 0) return
  const bytesMax = identifier === "ticket" ? ticketBytesMax : bodyBytesMax
  const isChunked = "transfer-encoding" in request.headers
  const bytes = Number(request.headers["content-length"] ?? 0)
  yield* isChunked
    ? reserveIfLarge(NodeHttpServerRequest.toIncomingMessage(request) as IncomingMessage, bytesMax)
    : MemoryShares.reserve("body", Math.min(bytes, bytesMax))
  const body = yield* readBody(request, bytesMax)
  const rooms = yield* MemoryShares.Current
  rooms?.body.settle(body.length)
  yield* checkJson(body, identifier === "txn")
})

export const layer: Layer.Layer<KvHttpApi.Guarded> = Layer.succeed(
  KvHttpApi.Guarded,
  (handler, { endpoint }) => Effect.andThen(check(endpoint), handler)
)

/**
 * Lets a body of unknown size arrive in the request's own buffer, until it ends or is no longer small. It
 * then reserves its largest size at once, because bodies that reserve in steps could all wait for each other.
 */
function reserveIfLarge(
  source: IncomingMessage,
  bytesMax: number
): Effect.Effect<void, KvHttpApi.NotNow> {
  const bufferedBytes = Effect.callback<number>((resume) => {
    const stop = () => void source.off("readable", check).off("close", check)
    const check = () => {
      const isLarge = source.readableLength > MemoryShares.smallBytesMax
      // A read of more than is buffered takes nothing, and lets the buffer grow.
      if (!isLarge && !source.complete && !source.destroyed)
        return void source.read(MemoryShares.smallBytesMax + 1)
      stop()
      resume(Effect.succeed(source.complete ? source.readableLength : isLarge ? bytesMax : 0))
    }
    source.on("readable", check).on("close", check)
    check()
    return Effect.sync(stop)
  })
  return Effect.flatMap(bufferedBytes, (bytes) =>
    MemoryShares.reserve("body", Math.min(bytes, bytesMax))
  )
}

/** The request keeps its body, so the decoder does not read the socket again. */
function readBody(
  request: HttpServerRequest.HttpServerRequest,
  bytesMax: number
): Effect.Effect<Uint8Array, KvHttpApi.TooLarge | KvHttpApi.Refused> {
  return request.arrayBuffer.pipe(
    Effect.provideService(HttpIncomingMessage.MaxBodySize, ByteSize.bytes(bytesMax)),
    Effect.mapBoth({
      onSuccess: (buffer) => new Uint8Array(buffer),
      onFailure: ({ reason }) =>
        reason._tag === "RequestParseError" && reason.reason === "BodyTooLarge"
          ? new KvHttpApi.TooLarge({
              error: "RequestTooLarge",
              message: `the body has more than ${bytesMax} bytes; send a smaller request`
            })
          : new KvHttpApi.Refused({
              error: "RequestInvalid",
              message: "the body did not arrive in full; send the request again"
            })
    })
  )
}

const [quote, backslash, colon, comma, openList, closeList, openObject, closeObject] =
  Buffer.from('"\\:,[]{}')

function checkJson(body: Uint8Array, isTxn: boolean): Effect.Effect<void, KvHttpApi.Refused> {
  // The decoder would replace invalid bytes, and store a value that the caller did not send.
  if (!isUtf8(body)) {
    return KvHttpApi.invalid("the body is not UTF-8; use keyBase64 and valueBase64 for other bytes")
  }
  let depth = 0
  let itemCount = 0
  let fieldCount = 0
  for (let at = 0; at < body.length && depth <= depthMax && itemCount <= itemsMax; at++) {
    const byte = body[at]
    if (byte === quote) {
      for (at++; at < body.length && body[at] !== quote; at++) if (body[at] === backslash) at++
    } else if (byte === openList || byte === openObject) {
      depth += 1
      itemCount += 1
    } else if (byte === closeList || byte === closeObject) depth -= 1
    else if (byte === comma) itemCount += 1
    else if (byte === colon) itemCount = Math.max(itemCount, ++fieldCount)
  }
  if (depth > depthMax) {
    return KvHttpApi.invalid(`the body is nested more than ${depthMax} deep; send a value as text`)
  }
  if (itemCount <= itemsMax) {
    return JsonSource.repeatedFieldAt(new TextDecoder().decode(body)) !== undefined
      ? KvHttpApi.invalid("an object in the body has the same field twice")
      : Effect.void
  }
  const problem = `the body has more than ${itemsMax} fields and list items`
  if (!isTxn) return KvHttpApi.invalid(`${problem}; send a value as text`)
  const message = `${problem}; a transaction has at most ${Limits.transactionOperationsMax} items in each list`
  return Effect.fail(new KvHttpApi.Refused({ error: "TooManyOperations", message }))
}
