/** `serve --otlp-endpoint`: a collector gets a span for each request, and nothing of what is stored. */
import { createServer } from "node:http"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live("serve sends a span for each request to a collector, without keys and values", () =>
  Effect.gen(function* () {
    const taken: Array<string> = []
    const collector = yield* Effect.acquireRelease(
      Effect.callback<ReturnType<typeof createServer>>((resume) => {
        const server = createServer(async (request, response) => {
          let body = ""
          for await (const piece of request) body += piece
          taken.push(`${request.url} ${body}`)
          response.end("{}")
        })
        server.listen(0, "127.0.0.1", () => resume(Effect.succeed(server)))
      }),
      (server) => Effect.sync(() => server.closeAllConnections())
    )
    const { port } = collector.address() as { readonly port: number }
    const directory = join(yield* Process.temporaryDirectory, "data")
    const flags = ["--otlp-endpoint", `http://127.0.0.1:${port}`]
    const node = yield* Process.serve({ directory, nodeName: "a", flags })
    const client = yield* RpcClientSocket.connect(Endpoint.parse(node.address)!)
    yield* client.put("secret-key", "secret-value")
    yield* client.status
    const sent = yield* answered(
      Effect.sync(() => taken.find((text) => text.includes("AdminStatus")))
    )
    assert.match(sent, /^\/v1\/traces /)
    assert.include(sent, '"sealog"')
    assert.notMatch(taken.join(""), /secret-(key|value)/)
  }).pipe(Effect.scoped)
)
