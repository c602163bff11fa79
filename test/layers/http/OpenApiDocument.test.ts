/** A client that is generated from `/openapi.json` finds the gateway, and keeps its token out of URLs. */
import { connect } from "node:net"
import { text } from "node:stream/consumers"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as OpenApi from "effect/http-api/OpenApi"
import * as Layer from "effect/Layer"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { servedGateway } from "../../support/ServedGateway.ts"

const served = Effect.provide(servedGateway(), [
  Layer.mock(KvStore, {}),
  Layer.mock(Leases, {}),
  Layer.mock(Watch, {})
])

const described = Effect.gen(function* () {
  const { ask } = yield* served
  const document: OpenApi.OpenAPISpec = (yield* Effect.promise(() => ask("GET /openapi.json"))).body
  const operations = Object.values(document.paths).flatMap<OpenApi.OpenAPISpecOperation>(
    Object.values
  )
  return { document, operations }
})

it.effect("the token is the only credential, and only the watch has the parameter `ticket`", () =>
  Effect.gen(function* () {
    const { document, operations } = yield* described
    expect(Object.keys(document.components.securitySchemes)).toEqual(["token"])
    expect(operations).toHaveLength(14)
    const exceptions: Record<string, unknown> = {
      "health.health": [],
      "keys.watch": [{ token: [] }, {}]
    }
    for (const { operationId, parameters, security } of operations) {
      expect(security, operationId).toEqual(exceptions[operationId] ?? [{ token: [] }])
      expect(parameters.some(({ name }) => name === "ticket")).toBe(operationId === "keys.watch")
    }
  })
)

it.effect("the document has the parts that linters ask for", () =>
  Effect.gen(function* () {
    const { document, operations } = yield* described
    expect(document.info.license).toMatchObject({ name: "Apache-2.0", url: expect.any(String) })
    expect(document.tags.filter(({ description }) => !description)).toEqual([])
    expect(operations.filter(({ responses, summary }) => !summary || !responses[400])).toEqual([])
  })
)

it.effect(
  "the server is the address that the caller used, and is never guessed behind a proxy",
  () =>
    Effect.gen(function* () {
      const { url } = yield* served
      const serversOf = async (version: string, headers: ReadonlyArray<string>) => {
        const socket = connect(Number(new URL(url).port), "127.0.0.1")
        const head = [`GET /openapi.json HTTP/${version}`, ...headers, "Connection: close"]
        socket.write(`${head.join("\r\n")}\r\n\r\n`)
        const [replyHead, body] = (await text(socket)).split("\r\n\r\n")
        expect(replyHead).toContain("cache-control: no-store")
        return JSON.parse(body!).servers
      }
      const [local, https] = ["Host: 127.0.0.1:7080", "X-Forwarded-Proto: https"]
      const cases: ReadonlyArray<[string, string, ...Array<string>]> = [
        ["http://127.0.0.1:7080", "1.1", local],
        ["http://[::1]:81", "1.1", "Host: [::1]:81"],
        ["https://api.example:8443", "1.1", local, https, "X-Forwarded-Host: api.example:8443"],
        ["/", "1.1", local, https, "X-Forwarded-Host: a.example, b.example"],
        ["/", "1.1", local, "X-Forwarded-Host: api.example"],
        ["/", "1.1", local, https],
        ["/", "1.1", local, "Via: 1.1 proxy"],
        ["/", "1.1", "Host: 192.0.2.1:443"],
        ["/", "1.0", local],
        ["/", "1.0"]
      ]
      for (const [expected, version, ...headers] of cases) {
        const servers = yield* Effect.promise(() => serversOf(version, headers))
        expect(servers, `${version} ${headers}`).toEqual([{ url: expected }])
      }
    })
)
