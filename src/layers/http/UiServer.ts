/**
 * Serves the operator's page of `sealog ui`, on this machine only.
 *
 * The page's URL contains a single-use token. The page exchanges the token for a secret, and sends the secret
 * in a header. A cookie would be unsafe, because browsers send cookies to every port of the machine. The
 * static HTML, CSS and scripts are served without authentication. This server connects to the cluster as an
 * ordinary client.
 *
 * The server accepts an action only from this page, and only if the request carries a valid secret. Proof:
 * `test/layers/http/UiServer.test.ts`, `test/e2e/Ui.test.ts`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as HttpMethods from "../base/socket/HttpMethods.ts"
import type * as ClusterWatch from "./ClusterWatch.ts"
import * as LoopbackServer from "./LoopbackServer.ts"
import * as UiActions from "./UiActions.ts"
import * as UiSessions from "./UiSessions.ts"

const bodyBytesMax = 64 * 1024

/** The page loads nothing from other origins, and no other page can embed it. */
const headers = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
  "cache-control": "no-store"
}

const files = {
  "/": ["index.html", "text/html; charset=utf-8"],
  "/open/:token": ["index.html", "text/html; charset=utf-8"],
  "/page.css": ["page.css", "text/css; charset=utf-8"],
  "/page.js": ["page.js", "text/javascript; charset=utf-8"],
  "/charts.js": ["charts.js", "text/javascript; charset=utf-8"],
  "/dialog.js": ["dialog.js", "text/javascript; charset=utf-8"],
  "/elements.js": ["elements.js", "text/javascript; charset=utf-8"],
  "/encryption.js": ["encryption.js", "text/javascript; charset=utf-8"],
  "/session.js": ["session.js", "text/javascript; charset=utf-8"]
} as const

const Opening = Schema.Struct({ token: Schema.String })
/** An action names the cluster that the page showed. */
const Shown = Schema.Struct({ clusterId: Schema.String })

const routes: ReadonlyArray<HttpMethods.Route> = [
  ...Object.keys(files).map((path) => ({ method: "GET", path })),
  { method: "GET", path: "/state" },
  { method: "POST", path: "/open" },
  { method: "POST", path: "/do" }
]

type Answer = HttpServerResponse.HttpServerResponse

export interface Options<E> {
  readonly listen: Endpoint.Endpoint
  readonly watch: ClusterWatch.Watch
  /**
   * Shows the operator a sign-in URL. Each URL works only once, so this is called again after each sign-in.
   */
  readonly tell: (url: string) => Effect.Effect<void, E>
}

const json = (body: unknown, status = 200): Answer =>
  HttpServerResponse.jsonUnsafe(body, { status, headers })

/** `since` is the time of the last sample that the browser has. */
const handleState = (watch: ClusterWatch.Watch) =>
  Effect.gen(function* () {
    const { url } = yield* HttpServerRequest.HttpServerRequest
    return json(yield* watch.read(Number(/\?since=(\d+)$/.exec(url)?.[1] ?? 0)))
  })

const handleAction = (watch: ClusterWatch.Watch) =>
  Effect.gen(function* () {
    const action = yield* HttpServerRequest.schemaBodyJson(UiActions.Action)
    const { clusterId } = yield* HttpServerRequest.schemaBodyJson(Shown)
    return json(
      yield* watch.act(clusterId, (client, start) => UiActions.run(client, start, action))
    )
  }).pipe(
    Effect.catch((failure) =>
      Effect.succeed(json({ error: failure._tag, message: failure.message }, 400))
    )
  )

const refusals: Record<UiSessions.Refusal, string> = {
  none: "This browser has not signed in",
  evicted: "This browser was signed out, because too many browsers opened the page",
  restarted: "This browser was signed out, because `sealog ui` was restarted",
  used: "This address has already signed in a browser, and works only once",
  foreign: "This address is incomplete, or an earlier `sealog ui` printed it"
}

const refuse = (reason: UiSessions.Refusal): Answer =>
  json({ error: "SignedOut", message: refusals[reason] }, 403)

/**
 * Accepts a request only if its `Origin` header matches this server, so that other sites cannot post actions.
 */
const requireSameOrigin = <E, R>(answer: Effect.Effect<Answer, E, R>) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) =>
    request.headers.origin === `http://${request.headers.host}`
      ? answer
      : Effect.succeed(
          json({ error: "OtherPage", message: "the request came from another page" }, 403)
        )
  )

const bearer = /^Bearer (\S+)$/

/** Serves until the scope closes. */
export const serve = Effect.fnUntraced(function* <E>(options: Options<E>) {
  const sessions = new UiSessions.UiSessions()
  const requireSession = <E, R>(answer: Effect.Effect<Answer, E, R>) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers: { authorization = "" } }) => {
      const refusal = sessions.check(bearer.exec(authorization)?.[1])
      return refusal === undefined ? answer : Effect.succeed(refuse(refusal))
    })
  let address: Endpoint.Endpoint | undefined
  const invite = Effect.suspend(() =>
    address === undefined
      ? Effect.void
      : options.tell(`http://${Endpoint.format(address)}/open/${sessions.next}`)
  )
  const handleOpen = Effect.gen(function* () {
    const { token } = yield* HttpServerRequest.schemaBodyJson(Opening)
    const secret = sessions.begin(token)
    if (secret === undefined) return refuse(sessions.isOwn(token) ? "used" : "foreign")
    yield* Effect.ignore(invite)
    return json({ secret })
  }).pipe(Effect.orElseSucceed(() => refuse("foreign")))
  const pages = Object.entries(files).map(([path, [name, contentType]]) => {
    const text = readFileSync(join(import.meta.dirname, "page", name), "utf8")
    const page = Effect.succeed(HttpServerResponse.text(text, { contentType, headers }))
    return HttpRouter.add("GET", path as "/", page)
  })
  address = yield* LoopbackServer.serve(
    options.listen,
    Layer.mergeAll(
      HttpMethods.others(routes),
      HttpRouter.add("POST", "/open", requireSameOrigin(handleOpen)),
      HttpRouter.add("GET", "/state", requireSession(handleState(options.watch))),
      HttpRouter.add("POST", "/do", requireSameOrigin(requireSession(handleAction(options.watch)))),
      ...pages
    ),
    // A browser behind a TLS proxy sends an `Origin` that this server refuses.
    {
      bodyBytesMax,
      remoteAdvice: "run `sealog ui` on your browser's machine, or forward the port with `ssh -L`"
    }
  )
  yield* invite
})
