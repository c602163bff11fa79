/** An unset variable in a request to the HTTP gateway never reaches more than its caller meant. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as KvHttpApi from "../../../src/layers/http/KvHttpApi.ts"
import { type Ask, servedGateway } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"

interface Served {
  readonly ask: Ask
  readonly url: string
}

/** The store holds the key `a`, at revision 1. */
const test = (name: string, body: (served: Served) => Promise<void>) =>
  it.live(name, () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      const { ask, url } = yield* Effect.provideContext(servedGateway(), client)
      yield* Effect.promise(() => ask("PUT /v1/keys/a", { value: "secret" }))
      yield* Effect.promise(() => body({ ask, url }))
    })
  )

const spellingsOf = (path: string): ReadonlyArray<string> => [
  path,
  path.toUpperCase(),
  `/${path.replace("/v1/", "/v1//")}`,
  path.replace("v1", "%76%31"),
  path.replace("s/", "%73/"),
  `http://localhost${path}`,
  `http://localhost:99999${path}`
]

describe("an empty name in a request to the HTTP gateway", () => {
  test("gets a 400 on every route on one item, however the path is spelled", async ({
    ask,
    url
  }) => {
    const routes = KvHttpApi.routes.filter(({ path }) => path.includes(":"))
    expect(routes).toHaveLength(8)
    for (const { method, path } of routes) {
      for (const spelling of spellingsOf(path.replace(/:\w+/, ""))) {
        const { body, status } = await ask(`${method} ${spelling}`)
        expect([status, body.message], `${method} ${spelling}`).toEqual([
          400,
          expect.stringContaining("in the path is empty")
        ])
      }
    }
    for (const rest of ["?", "?&", "?stale=true", "?base64=true&stale=false&", "?%73tale=true"]) {
      expect((await ask(`GET /v1/keys/${rest}`)).body.error, rest).toBe("KeyEmpty")
    }
    for (const line of [
      "HEAD /v1/keys/",
      "GET /v1/%6Beys//",
      "GET /v1/%E2%84%AAeys/",
      "GET /v1/keys/#",
      "GET http://localhost/v1/keys/sessions/..",
      "DELETE /v1/keys/?prefix="
    ]) {
      expect((await ask(line)).status, line).toBe(400)
    }
    for (const name of ["sessions/..", "sessions/%2E%2E", "."]) {
      expect((await fetch(`${url}/v1/keys/${name}`)).status, name).toBe(400)
    }
  })

  test("is not confused with a list, with a last slash on another route, or with the key `/`", async ({
    ask
  }) => {
    const lists = ["prefix=", "from=", "until=", "limit=5", "continuation=", "reverse=true"]
    for (const rest of [
      "",
      "?stale=true",
      "/?stale=true&keysOnly=true",
      "/?%70refix",
      ...lists.map((parameter) => `/?${parameter}`)
    ]) {
      expect((await ask(`GET /v1/keys${rest}`)).body.entries, rest).toHaveLength(1)
    }
    const { id } = (await ask("POST /v1/leases/", { seconds: 600 })).body
    const requests: ReadonlyArray<Parameters<Ask>> = [
      [`POST /v1/leases/${id}/keep/`],
      [`DELETE /v1/leases/${id}/`],
      ["POST /v1/txn/", {}],
      ["POST /v1/tickets/", { key: "a" }],
      ["GET /v1/health/"],
      ["PUT /v1/keys//", { value: "slash" }]
    ]
    for (const request of requests) expect((await ask(...request)).status, request[0]).toBe(200)
    expect((await ask("GET /v1/keys/%2F")).body.value).toBe("slash")
  })

  test("gets a 400 in a body, a condition or base64 too, and nothing is written", async ({
    ask
  }) => {
    const lease = (await ask("POST /v1/leases", { seconds: 600 })).body.id
    const before = (await ask("GET /v1/keys")).body
    const requests: ReadonlyArray<Parameters<Ask>> = [
      ["GET /v1/keys/%0A?base64=true"],
      ["DELETE /v1/keys/%0A?base64=true"],
      ["POST /v1/locks/%0A?base64=true", { lease }],
      ["POST /v1/locks/a", { lease: "" }],
      ["DELETE /v1/locks/a?lease="],
      ["PUT /v1/keys/a", { value: "x", lease: "" }],
      ["PUT /v1/keys/a", ""],
      ["DELETE /v1/keys/a", undefined, { "if-match": "" }],
      ["POST /v1/txn", '{"then":[{"delete":{"key":""}}]}'],
      ["POST /v1/txn", '{"then":[{"put":{"keyBase64":"","value":"x"}}]}'],
      ["POST /v1/txn", '{"then":[{"get":{"key":""}}]}'],
      ["POST /v1/txn", '{"compare":[{"key":"","exists":false}],"then":[{"delete":{"key":"a"}}]}'],
      ["POST /v1/tickets", { keyBase64: "" }]
    ]
    for (const request of requests) {
      expect.soft((await ask(...request)).status, JSON.stringify(request)).toBe(400)
    }
    expect((await ask("GET /v1/keys")).body).toEqual(before)
  })
})
