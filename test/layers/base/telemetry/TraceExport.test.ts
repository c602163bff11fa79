/** The export of spans obeys the standard `OTEL_…` variables. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as FetchHttpClient from "effect/http/FetchHttpClient"
import * as Logger from "effect/Logger"
import * as Tracer from "effect/Tracer"
import * as TestClock from "effect/testing/TestClock"
import { NodeName } from "../../../../src/domain/Ids.ts"
import * as TraceExport from "../../../../src/layers/base/telemetry/TraceExport.ts"
import * as TraceCollector from "../../../support/TraceCollector.ts"

/** Ends one span, and waits for the collector if the span is to be exported. */
const exportSpan = Effect.fnUntraced(function* (
  variables: Record<string, string>,
  flagPath?: string
) {
  const { requests, url } = yield* TraceCollector.start
  const warnings: Array<string> = []
  const layer = TraceExport.layer(flagPath && url + flagPath, NodeName.make("n1"), {
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_BSP_SCHEDULE_DELAY: "10",
    ...variables
  })
  yield* Effect.gen(function* () {
    // A body below 1 KiB is never compressed.
    const { sampled } = yield* Effect.useSpan("x".repeat(1024), Effect.succeed)
    if (!sampled || (yield* Tracer.Tracer) === Tracer.nativeTracer) return
    while (requests.length === 0) yield* Effect.sleep(10)
  }).pipe(
    Effect.provide(layer),
    Effect.provide(Logger.layer([Logger.make(({ message }) => warnings.push(String(message)))]))
  )
  return { request: requests[0], warnings }
})

it.live(
  "the flag for the trace endpoint overrides OTEL_EXPORTER_OTLP_ENDPOINT, and exported traces carry the node's name",
  () =>
    Effect.map(exportSpan({}, "/flag/"), ({ request }) => {
      expect(request?.path).toBe("/flag/v1/traces")
      expect(request?.body).toContain('"service.name","value":{"stringValue":"sealog"')
      expect(request?.body).toContain('"service.instance.id","value":{"stringValue":"n1"')
    })
)

it.live(
  "the trace export keeps the query string of the endpoint URL when it appends /v1/traces",
  () =>
    Effect.map(exportSpan({}, "/flag/?team=a/"), ({ request }) => {
      expect(request?.path).toMatch(/^\/flag\/v1\/traces\?team=a(\/|%2F)$/)
    })
)

it.live.each([
  ["OTEL_SDK_DISABLED", "False", /resourceSpans/],
  ["OTEL_SERVICE_NAME", "shop", /service\.name[^}]+shop/],
  ["OTEL_RESOURCE_ATTRIBUTES", "zone=a,service.name=shop", /zone.+service\.name[^}]+shop/],
  ["OTEL_EXPORTER_OTLP_HEADERS", "x-team=a%20b", /"x-team":"a b"/],
  ["OTEL_EXPORTER_OTLP_COMPRESSION", "gzip", /"content-encoding":"gzip"/],
  ["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/protobuf", /application\/x-protobuf/]
] as const)("the trace export obeys the environment variable %s", ([name, value, expected]) =>
  Effect.map(exportSpan({ [name]: value }), ({ request }) => {
    expect(JSON.stringify(request)).toMatch(expected)
  })
)

it.live.each([
  ["OTEL_EXPORTER_OTLP_ENDPOINT", ""],
  ["OTEL_SDK_DISABLED", "true"],
  ["OTEL_SDK_DISABLED", "TRUE"],
  ["OTEL_TRACES_EXPORTER", "none"],
  ["OTEL_TRACES_SAMPLER", "always_off"]
] as const)("no trace is exported if the environment variable %s is set to %j", ([name, value]) =>
  Effect.map(exportSpan({ [name]: value }), (result) => {
    expect(result).toEqual({ request: undefined, warnings: [] })
  })
)

it.live.each([
  ["OTEL_EXPORTER_OTLP_ENDPOINT", "localhost:4318"],
  ["OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"],
  ["OTEL_EXPORTER_OTLP_HEADERS", "authorization=secret%"],
  ["OTEL_EXPORTER_OTLP_HEADERS", "x-team=a,authorization: secret"],
  ["OTEL_RESOURCE_ATTRIBUTES", "zone=%"],
  ["OTEL_RESOURCE_ATTRIBUTES", "zone:a"],
  ["OTEL_TRACES_SAMPLER", "xray"],
  ["OTEL_BSP_SCHEDULE_DELAY", "0"]
] as const)(
  "an invalid value in the environment variable %s turns the trace export off, with a warning that omits the value (case %#)",
  ([name, value]) =>
    Effect.map(exportSpan({ [name]: value }), (result) => {
      expect(result).toEqual({ request: undefined, warnings: [expect.stringContaining(name)] })
      expect(result.warnings[0]).not.toContain(value)
    })
)

const denies = async () => new Response("", { status: 401 })
const isDown = async (url: unknown): Promise<Response> => {
  const cause = Object.assign(new Error(String(url)), { code: "ECONNREFUSED" })
  throw new TypeError(String(url), { cause })
}

it.effect.each([
  ["http://user:secret@collector.invalid", denies, "a user name or a password"],
  ["http://secret@collector.invalid", denies, "a user name or a password"],
  ["http://collector.invalid/secret?key=secret", denies, "status 401"],
  ["http://collector.invalid/secret?key=secret", isDown, "ECONNREFUSED"]
] as const)(
  "a failed trace export logs its reason, but no credential and no stack trace (case %#, URL %j)",
  ([url, fetch, reason]) =>
    Effect.gen(function* () {
      const lines: Array<string> = []
      yield* Effect.gen(function* () {
        yield* Effect.useSpan("a span", Effect.succeed)
        while (lines.length === 0) yield* TestClock.adjust(1_000)
        yield* Effect.logWarning("another line")
      }).pipe(
        Effect.provide(TraceExport.layer(url, NodeName.make("n1"), {})),
        Effect.provide(Logger.layer([Logger.map(Logger.formatLogFmt, (line) => lines.push(line))])),
        Effect.provideService(FetchHttpClient.Fetch, fetch)
      )
      expect(lines).toEqual([reason, "another line"].map((text) => expect.stringContaining(text)))
      expect(lines[0]).not.toMatch(/secret|cause=/)
    })
)
