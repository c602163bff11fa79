/**
 * Makes sure that the router reads a URL as its caller meant it, and refuses the URL otherwise.
 *
 * The router forgives case, escapes, doubled slashes and a last slash. That must never change the name of a
 * key, a lock or a lease.
 * Proof: `test/layers/http/RequestUrl.test.ts`, `test/layers/http/KvHttpRequests.test.ts`.
 */
import * as Result from "effect/Result"
import * as KvHttpApi from "./KvHttpApi.ts"

const nameInPath = /^(\/+v1\/+(?:keys|locks)\/)([^?]*)/i

/** Escapes the slashes in the name of a key or lock, so that the router takes it as one path segment. */
export const withWholeName = (url: string): string =>
  url.replace(nameInPath, (_, path, name) => path + name.replaceAll("/", "%2F"))

const unreadable: KvHttpApi.ErrorBody = {
  error: "RequestInvalid",
  message:
    "the URL is not percent-encoded UTF-8; write % as %25 and # as %23, or send the key as base64 with ?base64=true"
}

const noKey: KvHttpApi.ErrorBody = {
  error: "KeyEmpty",
  message: "the key in the path is empty; name a key, or list the keys with GET /v1/keys"
}
const noName: KvHttpApi.ErrorBody = {
  error: "RequestInvalid",
  message: "the name of the lock or lease in the path is empty; check the variable that holds it"
}

/** The routes on one item, as the router sees them if the item's name is empty. */
const namelessRoutes: ReadonlyMap<string, KvHttpApi.ErrorBody> = new Map(
  KvHttpApi.routes
    .filter(({ path }) => path.includes(":"))
    .map(({ method, path }) => [
      `${method} ${path.replace(/:\w+\/?/, "")}`,
      path.includes(":key") ? noKey : noName
    ])
)

/** Returns the body of a 400 if the URL must not reach the router. `url` has passed {@link withWholeName}. */
export function refusalOf(method: string, url: string): KvHttpApi.ErrorBody | undefined {
  const [path = ""] = url.split("?", 1)
  const query = url.slice(path.length)
  if (!isReadable(path, query)) return unreadable
  const route = `${method === "HEAD" ? "GET" : method} ${asRouted(path)}`
  return route === "GET /v1/keys/" && asksForList(query) ? undefined : namelessRoutes.get(route)
}

/** The router cuts a path at `#`, and takes a parameter literally if it cannot decode that parameter. */
const isReadable = (path: string, query: string): boolean =>
  !path.includes("#") &&
  isDecodable(path) &&
  query.split("&").every((text) => !/%[\da-f]{2}/i.test(text) || isDecodable(text))

const isDecodable = (text: string): boolean =>
  Result.isSuccess(Result.try(() => decodeURIComponent(text)))

/** Returns the path as the router compares it, but with its last slash. */
const asRouted = (path: string): string =>
  decodeURI(path.replace(/^https?:\/\/[^/]*/, ""))
    .replace(/\/{2,}/g, "/")
    .toLowerCase()

function asksForList(query: string): boolean {
  const parameters = new URLSearchParams(query)
  return Object.keys(KvHttpApi.listParameters).some((name) => parameters.has(name))
}
