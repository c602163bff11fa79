/**
 * Serves the counter to visitors while its log switches from plaintext to ciphertext:
 * `npm run example -- http`.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as FetchHttpClient from "effect/http/FetchHttpClient"
import * as HttpClient from "effect/http/HttpClient"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServer from "effect/http/HttpServer"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { KekProviderMemory, NodeName, Sealog } from "../../src/index.ts"
import { routes } from "./Service.ts"

const directory = mkdtempSync(join(tmpdir(), "visits-"))

const node = Sealog.layerKv({
  directory,
  nodeName: NodeName.make("visits-1"),
  beginSealed: false
}).pipe(
  // This key lasts for one run. Use `KekProviderFile` for a key that persists.
  Layer.provide(KekProviderMemory.layer({ bytes: crypto.getRandomValues(new Uint8Array(32)) }))
)

const server = HttpRouter.serve(routes, { disableLogger: true }).pipe(
  Layer.provideMerge(NodeHttpServer.layer(createServer, { port: 0, host: "127.0.0.1" })),
  Layer.provide(node)
)

/** Runs eight visitors, and an operator who enables encryption during their visits. */
const visitors = Effect.gen(function* () {
  const url = yield* HttpServer.addressFormattedWith(Effect.succeed)
  const ask = (method: "GET" | "POST", path: string) =>
    Effect.flatMap(
      method === "GET" ? HttpClient.get(`${url}${path}`) : HttpClient.post(`${url}${path}`),
      (answer) => Effect.map(answer.json, (body) => ({ status: answer.status, body }))
    )
  const visits = Effect.replicateEffect(ask("POST", "/visits/home"), 50)
  const [answers, cutover] = yield* Effect.all(
    [
      Effect.forEach(Array.from({ length: 8 }), () => visits, { concurrency: "unbounded" }),
      ask("POST", "/encrypt")
    ],
    { concurrency: "unbounded" }
  )
  const refusedCount = answers.flat().filter(({ status }) => status !== 200).length
  yield* Console.log(`sealed while it served: ${JSON.stringify(cutover.body)}`)
  yield* Console.log(
    `${JSON.stringify((yield* ask("GET", "/visits/home")).body)}, ${refusedCount} refused`
  )
})

visitors.pipe(
  Effect.provide([server, FetchHttpClient.layer]),
  Effect.ensuring(Effect.sync(() => rmSync(directory, { recursive: true }))),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
