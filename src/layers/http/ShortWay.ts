/**
 * Leads a plain `GET` or `PUT` of one key to its handler, past the router and most schemas.
 *
 * The short way has no rule of its own. It stands behind the middleware of every request, and calls the
 * checks of the routes. If a credential or a body fails a check, the router gets the request and refuses it.
 * Proof: `test/layers/http/ShortWay.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as Limits from "../../domain/Limits.ts"
import type { KvStore } from "../../services/store/KvStore.ts"
import type { Callers } from "./Callers.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as KvHttpHandlers from "./KvHttpHandlers.ts"
import type { Middleware } from "./LoopbackServer.ts"
import * as MemoryShares from "./MemoryShares.ts"
import * as Preconditions from "./Preconditions.ts"
import * as RequestGuard from "./RequestGuard.ts"

interface PlainCall extends KvHttpHandlers.KeyRequest {
  readonly endpoint: "get" | "put"
  readonly credential: string
}

const { endpoints } = KvHttpApi.api.groups.keys
const decodePut = Schema.decodeUnknownEffect(
  Schema.toCodecJson(KvHttpApi.PutRequest),
  KvHttpApi.parseOptions
)

/** The middleware must get only URLs that have passed `RequestUrl`. */
export const make =
  (store: KvStore["Service"], { authorize, withinShares }: Callers): Middleware =>
  (router) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
      const call = plainCallOf(request)
      const token = call && Result.getOrUndefined(authorize(call.credential, call.endpoint))
      if (call === undefined || token === undefined) return router
      const checked = RequestGuard.check(endpoints[call.endpoint])
      const onFailure = () => router
      const handler =
        call.endpoint === "get"
          ? Effect.matchEffect(checked, {
              onFailure,
              onSuccess: () => KvHttpHandlers.get(store, call)
            })
          : Effect.matchEffect(Effect.flatMap(Effect.andThen(checked, request.json), decodePut), {
              onFailure,
              onSuccess: (payload) => KvHttpHandlers.put(store, call, payload)
            })
      // As on a route, a disconnect or the shutdown ends the handler.
      return Effect.interruptible(withinShares({ token }, "ordinary", handler))
    })

/** A path without a query, and with a name that could be a key with every byte escaped. */
const keyPath = new RegExp(`^/v1/keys/([^?]{1,${3 * Limits.keyBytesMax}})$`)
const bearer = "Bearer "
const jsonType = /^application\/json(;|$)/

/** Selects a way, and never an answer: the router serves every request that this function leaves out. */
function plainCallOf({
  headers,
  method,
  url
}: HttpServerRequest.HttpServerRequest): PlainCall | undefined {
  const isSmallPut =
    method === "PUT" &&
    jsonType.test(headers["content-type"] ?? "") &&
    Number(headers["content-length"]) <= MemoryShares.smallBytesMax
  if (method !== "GET" && !isSmallPut) return undefined
  const name = keyPath.exec(url)?.[1]
  const { authorization, traceparent } = headers
  if (name === undefined || !authorization?.startsWith(bearer)) return undefined
  if (traceparent !== undefined || Preconditions.isConditional(headers as Preconditions.Headers)) {
    return undefined
  }
  return {
    endpoint: isSmallPut ? "put" : "get",
    credential: authorization.slice(bearer.length),
    headers: {},
    params: { key: decodeURIComponent(name) },
    query: {}
  }
}
