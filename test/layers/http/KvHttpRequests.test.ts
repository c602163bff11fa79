/** The gateway obeys each part of a request, or refuses the request with a status and a body. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { Revision } from "../../../src/domain/Ids.ts"
import { AccessDenied } from "../../../src/domain/membership/grants/Errors.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { Compacted } from "../../../src/domain/store/watch/Errors.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { type Ask, askAt, type Reply, servedGateway, token } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"

interface Served {
  readonly ask: Ask
  readonly url: string
  readonly nodePort: number
}

const test = (name: string, body: (served: Served) => Promise<void>, needsTicketScope = false) =>
  it.live(name, () =>
    Effect.gen(function* () {
      const { address, endpoint } = yield* servedNode
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      const { ask, url } = yield* Effect.provideContext(servedGateway({ needsTicketScope }), client)
      yield* Effect.promise(() => body({ ask, url, nodePort: endpoint.port }))
    })
  )

const refusalOf = ({ body, status }: Reply) => `${status} ${body.message && body.error}`
const value = { value: "x" }
const noToken = { authorization: "" }

test("a watch names its charset, and escapes each character at which a reader may split lines", async ({
  ask,
  url
}) => {
  const text = "Zürich\u0085\u2028\u2029\\\u2028"
  const response = await fetch(`${url}/v1/watch`, {
    headers: { authorization: `Bearer ${token}` }
  })
  expect(response.headers.get("content-type")).toBe("text/event-stream; charset=utf-8")
  expect(response.headers.get("x-accel-buffering")).toBe("no")
  await ask(`PUT /v1/keys/${encodeURIComponent(text)}`, { value: text })
  let received = ""
  for await (const piece of response.body!.pipeThrough(new TextDecoderStream())) {
    received += piece
    if (/"put".*\n\n/s.test(received)) break
  }
  const line = received.split(/[\n\u0085\u2028\u2029]/).find((line) => line.includes('"put"'))!
  expect(JSON.parse(line.slice("data:".length)).changes).toMatchObject([{ key: text, value: text }])
})

it.live.each([
  [new AccessDenied({ reason: "unknown" }), "403 AccessDenied"],
  [new Compacted({ from: Revision.make(4), oldest: Revision.make(9) }), "410 Compacted"]
] as const)(
  "a watch that fails ends without another event, and resuming it shows the cause (%#)",
  ([failure, refusal]) =>
    Effect.gen(function* () {
      const mark = Stream.make({ revision: Revision.make(3), changes: [] })
      const watch = Layer.mock(Watch, {
        changes: ({ from }) =>
          Stream.concat(from === undefined ? mark : Stream.empty, Stream.fail(failure))
      })
      const { ask, url } = yield* Effect.provide(servedGateway(), [
        watch,
        Layer.mock(KvStore, {}),
        Layer.mock(Leases, {})
      ])
      yield* Effect.promise(async () => {
        const headers = { authorization: `Bearer ${token}` }
        const text = await (await fetch(`${url}/v1/watch`, { headers })).text()
        expect(text).toBe('id: 3\nevent: mark\ndata: {"revision":3,"changes":[]}\n\n')
        const resumed = await ask("GET /v1/watch", undefined, { "last-event-id": "3" })
        expect(refusalOf(resumed)).toBe(refusal)
      })
    })
)

describe("with conditional requests to the HTTP gateway", () => {
  // R stands for the key's revision. The flags say whether the condition holds with and without the key.
  const conditions: ReadonlyArray<[string, string, boolean, boolean]> = [
    ["if-match", "*", true, false],
    ["if-match", '"R"', true, false],
    ["if-match", '"999", "R"', true, false],
    ["if-match", '"999", "998"', false, false],
    ["if-match", '"999"', false, false],
    ["if-match", '"0"', false, false],
    ["if-match", 'W/"R"', false, false],
    ["if-match", '"0R", "a,b", "99999999999999999"', false, false],
    ["if-none-match", "*", false, true],
    ["if-none-match", '"999", W/"R"', false, true],
    ["if-none-match", '"999", "0", "other"', true, true]
  ]

  test("a write is applied only if its condition holds", async ({ ask }) => {
    for (const [name, tags, withKey, withoutKey] of conditions) {
      for (const [method, exists] of [
        ["PUT", true],
        ["PUT", false],
        ["DELETE", true],
        ["DELETE", false]
      ]) {
        const { body, headers } = await ask("PUT /v1/keys/a", { value: "old" })
        expect(headers.etag).toBe(`"${body.revision}"`)
        if (!exists) await ask("DELETE /v1/keys/a")
        const payload = method === "PUT" ? value : undefined
        const reply = await ask(`${method} /v1/keys/a`, payload, {
          [name]: tags.replace("R", body.revision)
        })
        const stored = (await ask("GET /v1/keys/a")).body.value
        const holds = exists ? withKey : withoutKey
        expect([reply.status, stored], `${method} ${name} ${tags} ${exists}`).toEqual(
          holds ? [200, payload?.value] : [412, exists ? "old" : undefined]
        )
        if (holds && method === "DELETE") expect(reply.body.deleted).toBe(exists)
      }
    }
  })

  test("a GET answers 304 if its If-None-Match condition fails, and 412 if its If-Match condition fails", async ({
    ask
  }) => {
    await ask("PUT /v1/keys/a", value)
    for (const line of ["GET /v1/keys/a", "GET /v1/keys"]) {
      for (const [name, tags, holds] of conditions) {
        const { headers, status } = await ask(line, undefined, { [name]: tags.replace("R", "1") })
        const otherwise = name === "if-match" ? [412, undefined] : [304, '"1"']
        expect([status, headers.etag], tags).toEqual(holds ? [200, '"1"'] : otherwise)
      }
    }
  })

  test("the 412 response to a weak ETag in If-Match says that the tag is weak, instead of advising another read", async ({
    ask
  }) => {
    await ask("PUT /v1/keys/a", value)
    for (const line of ["PUT /v1/keys/a", "DELETE /v1/keys/a", "GET /v1/keys/a", "GET /v1/keys"]) {
      const messageOf = async (headers: Record<string, string>) => {
        const reply = await ask(line, line.startsWith("PUT") ? value : undefined, headers)
        expect(refusalOf(reply)).toBe("412 PreconditionFailed")
        return reply.body.message
      }
      for (const tags of ['W/"1"', 'W/"1", W/"9"'])
        expect(await messageOf({ "if-match": tags })).toMatch(/weak tag W\/"1".*compression/)
      for (const tags of ['"9"', '"W/", "9"'])
        expect(await messageOf({ "if-match": tags, "if-none-match": 'W/"8"' })).toContain(
          "read again"
        )
    }
  })

  test("exactly one of several concurrent PUTs with the same If-Match ETag succeeds", async ({
    ask
  }) => {
    const etag = (await ask("PUT /v1/keys/a", value)).headers.etag!
    const writes = Array.from({ length: 8 }, () =>
      ask("PUT /v1/keys/a", value, { "if-match": etag })
    )
    expect((await Promise.all(writes)).filter(({ status }) => status === 200)).toHaveLength(1)
  })

  test("a conditional put and a put in a transaction can attach their keys to a lease", async ({
    ask
  }) => {
    const lease = (await ask("POST /v1/leases", { seconds: 600 })).body.id
    await ask("PUT /v1/keys/a", { value: "x", lease }, { "if-none-match": "*" })
    await ask("POST /v1/txn", `{"then":[{"put":{"key":"b","value":"x","lease":"${lease}"}}]}`)
    expect((await ask("GET /v1/keys")).body.entries).toHaveLength(2)
    await ask(`DELETE /v1/leases/${lease}`)
    expect((await ask("GET /v1/keys")).body.entries).toEqual([])
  })
})

describe("for a client that uses HTTP", () => {
  test("a list skips the key of a lock, but not a key that is named after the lease", async ({
    ask
  }) => {
    const lease = (await ask("POST /v1/leases", { seconds: 600 })).body.id
    await ask("POST /v1/locks/job", { lease })
    await ask(`PUT /v1/keys/worker/${lease}`, { value: "x", lease })
    expect((await ask("GET /v1/keys?limit=1")).body.entries).toMatchObject([
      { key: `worker/${lease}` }
    ])
  })

  test("a lock can be acquired, read and released even if its name is very long or has special characters", async ({
    ask
  }) => {
    const lease = (await ask("POST /v1/leases", { seconds: 600 })).body.id
    for (const name of ["n".repeat(991), "..", "a;b", "a//b/", "%2F+ ?#\0", "İ"]) {
      const encoded = `/v1/locks/${Buffer.from(name).toString("base64")}?base64=true`
      const { body } = await ask(`POST ${encoded}`, { lease })
      const holder = await ask(`GET /v1/locks/${encodeURIComponent(name)}?_=1`)
      expect([holder.status, holder.body.fencing]).toEqual([200, body.fencing])
      expect((await ask(`DELETE ${encoded}&lease=${lease}`)).body).toEqual({ released: true })
    }
  })

  test("each kind of invalid request gets its 4xx status and a body that names the error, and writes nothing", async ({
    ask
  }) => {
    const put = "PUT /v1/keys/a"
    const cases: ReadonlyArray<[string, ...Parameters<Ask>]> = [
      ["400 KeyTooLarge", `PUT /v1/keys/${"k".repeat(1_025)}`, value],
      ["431 RequestTooLarge", `GET /v1/keys/${"k".repeat(17_000)}`],
      ["413 RequestTooLarge", put, "x".repeat(8 * 2 ** 20 + 1)],
      ["413 RequestTooLarge", "POST /v1/tickets", "x".repeat(20_000)],
      ["400 TooManyOperations", "POST /v1/txn", { else: Array(9_000).fill({}) }],
      ["400 RequestInvalid", put, Buffer.from('{"value":"\xff"}', "latin1")],
      ["400 RequestInvalid", "PUT /v1/keys/%ff", value],
      ["400 RequestInvalid", "PUT /v1/keys/a#", value],
      ["400 RequestInvalid", "GET /v1/keys?prefix=%ff"],
      ["400 RequestInvalid", "GET /v1/locks//w==?base64=true"],
      ["400 RequestInvalid", put, value, { "if-match": "7" }],
      ["400 RequestInvalid", put, value, { "if-none-match": "" }],
      ["400 RequestInvalid", put, value, { "content-length": "many" }],
      ["400 RequestInvalid", "POST /v1/txn", {}, { "if-match": '"7"' }],
      ["400 KeyAndSpan", "GET /v1/watch?key=a&prefix=b"],
      ["400 RevisionOutOfRange", "GET /v1/watch", undefined, { "last-event-id": `${2 ** 48 - 1}` }],
      ["400 LeaseTimeOutOfRange", "POST /v1/leases", { seconds: 1e308 }],
      ["400 LeaseTimeOutOfRange", "POST /v1/leases", { seconds: -1e308 }],
      ["401 NoToken", put, "[".repeat(99), noToken],
      ["404 RouteUnknown", "GET /v1/key/a"],
      ["405 RequestInvalid", "POST /v1/keys/a"],
      ["415 RequestInvalid", put, value, { "content-type": "text/plain" }],
      ["421 RequestInvalid", put, value, { host: "elsewhere.example" }]
    ]
    for (const [expected, ...request] of cases) {
      expect.soft(refusalOf(await ask(...request)), request[0].slice(0, 40)).toBe(expected)
    }
    expect((await ask(put, '{"value":"1","value":"2"}')).body.message).toMatch(/twice/)
    // These bodies are not JSON, so the messages show that no decoder has seen them.
    expect((await ask(put, "[".repeat(99))).body.message).toMatch(/nested/)
    expect((await ask(put, `{${'"a":1,'.repeat(9_000)}`)).body.message).toMatch(/fields/)
    expect((await ask("GET /v1/keys?prefix=100%")).body).toEqual({ entries: [], revision: 0 })
  })

  test("a transaction with the maximum number of operations succeeds, even if its values contain JSON punctuation", async ({
    ask
  }) => {
    const keys = Array.from({ length: 128 }, (_, at) => `k${at}`)
    const compare = JSON.stringify(keys.map((key) => ({ key, revision: { equal: 0 } })))
    const puts = JSON.stringify(keys.map((key) => ({ put: { key, value: '"[{,\\'.repeat(99) } })))
    const { body } = await ask(
      "POST /v1/txn",
      `{"compare":${compare},"then":${puts},"else":${puts}}`
    )
    expect(body.succeeded).toBe(true)
  })

  test("an HTTP request to a node's client port gets a 400 that suggests `sealog http`", async ({
    nodePort
  }) => {
    const { body, status } = await askAt(nodePort)("PUT /v1/keys/a", value)
    expect([status, body.message]).toEqual([400, expect.stringContaining("sealog http")])
  })

  test("`GET /v1/health` needs no access token, and the empty key range that it reads lies within every client's prefix", async ({
    ask
  }) => {
    expect((await ask("GET /v1/health", undefined, noToken)).body).toEqual({ healthy: true })
    for (const prefix of [Buffer.of(0), Buffer.from("a/"), Buffer.alloc(1_024, 0xff)]) {
      expect(Span.contains({ _tag: "Prefix", prefix }, Span.empty)).toBe(true)
    }
  })

  it.live(
    "a failure of the cluster, such as a full disk or no leader, gets a 5xx status and not a 4xx status",
    () =>
      Effect.gen(function* () {
        const fail = (_tag: string) => Effect.fail({ _tag, message: "why" } as never)
        const store = Layer.mock(KvStore, {
          put: () => fail("SpaceLow"),
          get: () => fail("ValueCorrupted"),
          range: () => fail("NotLeader")
        })
        const leases = Layer.mock(Leases, { grant: () => fail("TooManyLeases") })
        const { ask } = yield* Effect.provide(servedGateway(), [
          store,
          leases,
          Layer.mock(Watch, {})
        ])
        const replies = yield* Effect.promise(() =>
          Promise.all([
            ask("PUT /v1/keys/a", value),
            ask("GET /v1/keys/a"),
            ask("GET /v1/health"),
            ask("POST /v1/leases", { seconds: 9 }),
            ask("DELETE /v1/keys/a")
          ])
        )
        expect(replies.map(refusalOf)).toEqual([
          "507 SpaceLow",
          "500 ValueCorrupted",
          "503 Unhealthy",
          "503 TooManyLeases",
          "500 RequestDied"
        ])
      })
  )
})

describe("a ticket (a short-lived credential for HTTP watches)", () => {
  const watcherOf = async (ask: Ask, scope: object) => {
    const { ticket } = (await ask("POST /v1/tickets", scope)).body
    return async (query = "", headers = {}) => {
      const reply = await ask(`GET /v1/watch?ticket=${ticket}${query}`, undefined, {
        ...noToken,
        ...headers
      })
      return reply.body.changes?.[0].key ?? reply.status
    }
  }

  test("allows watching only the keys that it was issued for, and only from the revision that it was issued for", async ({
    ask
  }) => {
    await ask("PUT /v1/keys/p/old", value)
    const prefix = await watcherOf(ask, { prefix: "p/" })
    const key = await watcherOf(ask, { keyBase64: btoa("p/b") })
    const later = await watcherOf(ask, { prefix: "p/", revision: 4 })
    for (const name of ["secret", "p/a", "p/bb", "p/b"]) await ask(`PUT /v1/keys/${name}`, value)
    expect([await prefix(), await key(), await later()]).toEqual(["p/a", "p/b", "p/bb"])
    expect(await prefix("&key=p/b")).toBe("p/b")
    expect(await prefix("&prefix=p/", { "last-event-id": "3" })).toBe("p/bb")
    for (const query of [
      "prefix=",
      "prefix=p",
      "key=secret",
      "from=p/",
      "from=p/&until=",
      "until=p0",
      "revision=1"
    ]) {
      expect(await prefix(`&${query}`), query).toBe(403)
    }
    expect(await key("&prefix=p/b")).toBe(403)
    expect(await later("&revision=4", { "last-event-id": "2" })).toBe(403)
  })

  test("is not issued, with status 400, if the request names the keys to watch in an invalid or ambiguous way", async ({
    ask
  }) => {
    for (const body of [
      { prefx: "a" },
      { prefix: null },
      { key: "a", prefix: "a" },
      { revision: 1 },
      { key: "" },
      { key: "a", revision: 0 },
      { key: "k".repeat(1_025) },
      "prefix=a"
    ]) {
      expect((await ask("POST /v1/tickets", body)).status).toBe(400)
    }
    expect((await ask("POST /v1/tickets?prefix=a")).status).toBe(400)
    expect((await ask("POST /v1/tickets?prefix=a/", { prefix: "a/" })).status).toBe(200)
  })

  test("for a prefix allows four open watches, and watches through tickets do not block the requests of the token that issued them", async ({
    ask,
    url
  }) => {
    const responses: Array<Response> = []
    const countOpened = async (count: number, scope: object) => {
      const { ticket } = (await ask("POST /v1/tickets", scope)).body
      const batch = await Promise.all(
        Array.from({ length: count }, () => fetch(`${url}/v1/watch?ticket=${ticket}`))
      )
      responses.push(...batch)
      return batch.filter(({ ok }) => ok).length
    }
    expect(await countOpened(6, { prefix: "p/" })).toBe(4)
    expect(await countOpened(1, { prefix: "p/" })).toBe(1)
    let count = 0
    for (let at = 0; at < 64; at++) count += await countOpened(4, { prefix: "*" })
    expect(count).toBe(251)
    expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([200, 503]))
    expect((await ask("PUT /v1/keys/a", value)).status).toBe(200)
    await Promise.all(responses.map(({ body }) => body?.cancel()))
  })

  test("is not issued without a scope, or for a prefix that opens its neighbours", async ({
    ask
  }) => {
    for (const body of [undefined, {}, "null"])
      expect((await ask("POST /v1/tickets", body)).body.message).toMatch(/one key or one prefix/)
    for (const prefix of ["", "tenants/1"]) {
      for (const body of [{ prefix }, { prefixBase64: btoa(prefix) }, { prefix, revision: 1 }])
        expect((await ask("POST /v1/tickets", body)).body.message).toMatch(/end in a separator/)
    }
  })

  test("opens the neighbours of a prefix that ends in `*`, but takes bytes as they are", async ({
    ask
  }) => {
    const scopes = [
      { prefix: "*" },
      { prefix: "t/1*" },
      { prefixBase64: btoa("t/1*") },
      { prefixBase64: btoa("\0A") }
    ]
    const watchers = await Promise.all(scopes.map((scope) => watcherOf(ask, scope)))
    const keys = ["a", "t/10", "t/1*", "\0A"]
    for (const key of keys) await ask(`PUT /v1/keys/${encodeURIComponent(key)}`, value)
    expect(await Promise.all(watchers.map((watch) => watch()))).toEqual(keys)
  })

  test(
    "is not issued for every key if `--tickets-need-scope` is set",
    async ({ ask }) => {
      expect(refusalOf(await ask("POST /v1/tickets", { prefix: "*" }))).toBe("400 RequestInvalid")
      for (const scope of [{ key: "a" }, { prefix: "a*" }])
        expect((await ask("POST /v1/tickets", scope)).body.revision).toBe(1)
    },
    true
  )
})
