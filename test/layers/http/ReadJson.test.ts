/** The JSON that the gateway writes without a schema has exactly the fields of `/openapi.json`. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as JsonSchema from "effect/JsonSchema"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import * as SchemaRepresentation from "effect/SchemaRepresentation"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { type Ask, servedGateway } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"

/** Returns the paths of all fields of a JSON value. */
function fieldsOf(json: unknown): ReadonlyArray<string> {
  if (Array.isArray(json)) return json.flatMap(fieldsOf)
  if (typeof json !== "object" || json === null) return []
  return Object.entries(json).flatMap(([name, value]) => [
    name,
    ...fieldsOf(value).map((field) => `${name}.${field}`)
  ])
}

/** Returns the paths of all fields that a schema describes. */
function describedBy({ items, properties = {} }: JsonSchema.JsonSchema): ReadonlyArray<string> {
  if (items !== undefined) return describedBy(items as JsonSchema.JsonSchema)
  return Object.entries(properties as JsonSchema.Definitions).flatMap(([name, schema]) => [
    name,
    ...describedBy(schema).map((field) => `${name}.${field}`)
  ])
}

const values = ["", "text", '\ufeff"é\n\u2028😀'].map((text) => Buffer.from(text))
const notText = [Buffer.of(0xff, 0), Buffer.of(0xed, 0xa0, 0x80), Buffer.of(0xc0, 0x80)]
const pathOf = (key: Buffer) => `/v1/keys/${encodeURIComponent(key.toString("base64"))}?base64=true`

async function checkAnswers(ask: Ask): Promise<void> {
  const { components, paths } = (await ask("GET /openapi.json")).body
  /** Every answer must fit the schema, and together the answers must show each of its fields. */
  const check = async (route: string, status: number, requests: ReadonlyArray<Parameters<Ask>>) => {
    const [method, path] = route.split(" ")
    const { schema } = paths[path!][method!].responses[status].content["application/json"]
    const decode = Schema.decodeUnknownSync(
      SchemaRepresentation.fromJsonSchemaDocument(
        JsonSchema.fromSchemaOpenApi3_1({ ...schema, $defs: components.schemas }),
        { patterns: "apply" }
      ) as Schema.Codec<unknown>,
      { onExcessProperty: "error" }
    )
    const bodies = []
    for (const request of requests) {
      const reply = await ask(...request)
      expect([reply.status, reply.headers["content-type"]]).toEqual([status, "application/json"])
      expect(() => decode(reply.body), request[0]).not.toThrow()
      bodies.push(reply.body)
    }
    const described = status === 200 ? describedBy(schema) : ["error", "message"]
    expect(new Set(fieldsOf(bodies)), route).toEqual(new Set(described))
    return bodies
  }

  const lease = (await ask("POST /v1/leases", { seconds: 600 })).body.id
  const all = [...values, ...notText]
  const keys = all.map((bytes) => Buffer.concat([Buffer.from("k"), bytes]))
  const lifetimes = [{}, { lease }, { ttlSeconds: 600 }]
  const puts = all.map(
    (bytes, at): Parameters<Ask> => [
      `PUT ${pathOf(keys[at]!)}`,
      { valueBase64: bytes.toString("base64"), ...lifetimes[at % 3] }
    ]
  )
  await check("put /v1/keys/{key}", 200, puts)
  const gets = keys.map((key): Parameters<Ask> => [`GET ${pathOf(key)}`])
  const found = await check("get /v1/keys/{key}", 200, gets)
  expect(found.map(({ value, valueBase64 }) => [value, valueBase64])).toEqual([
    ...values.map((bytes) => [bytes.toString(), bytes.toString("base64")]),
    ...notText.map((bytes) => [undefined, bytes.toString("base64")])
  ])
  const [page, keysOnly] = await check("get /v1/keys", 200, [
    ["GET /v1/keys"],
    ["GET /v1/keys?keysOnly=true"],
    ["GET /v1/keys?limit=1&reverse=true"],
    ["GET /v1/keys?prefix=none"]
  ])
  for (const [at, key] of keys.entries()) {
    const text = at < values.length ? key.toString() : undefined
    const entry = { key: text, keyBase64: key.toString("base64"), ...found[at] }
    expect(page.entries).toContainEqual(entry)
    expect(keysOnly.entries).toContainEqual({ ...entry, value: undefined, valueBase64: undefined })
  }
  await ask("POST /v1/locks/text", { lease, value: "holder" })
  await ask("POST /v1/locks/bytes", { lease, valueBase64: "/w==" })
  await check("get /v1/locks/{name}", 200, [["GET /v1/locks/text"], ["GET /v1/locks/bytes"]])
  await check("get /v1/keys/{key}", 404, [["GET /v1/keys/none"]])
  await check("get /v1/keys/{key}", 412, [["GET /v1/keys/k", undefined, { "if-match": '"99"' }]])
  await check("put /v1/keys/{key}", 400, [["PUT /v1/keys/k", {}]])
}

it.live("the answers to a get, a put, a list and a lock's holder fit `/openapi.json`", () =>
  Effect.gen(function* () {
    const { address, node } = yield* servedNode
    yield* Context.get(node, ClusterAdmin).raiseLevel
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
    const { ask } = yield* Effect.provideContext(servedGateway(), client)
    yield* Effect.promise(() => checkAnswers(ask))
  })
)
