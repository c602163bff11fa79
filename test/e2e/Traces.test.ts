/** `serve --otlp-endpoint`: a collector gets a span for each request, and nothing of what is stored. */

import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Tracer from "effect/Tracer"
import { answered } from "../../scripts/processes/Asking.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import { ClusterAdmin, Kv, SealogClient } from "../../src/client.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as TraceCollector from "../support/TraceCollector.ts"

it.live(
  "`sealog serve` sends a tracing span for each request to an OpenTelemetry collector, without keys or values",
  () =>
    Effect.gen(function* () {
      const { requests, url } = yield* TraceCollector.start
      const directory = join(yield* Process.temporaryDirectory, "data")
      const flags = ["--otlp-endpoint", url]
      const node = yield* Process.serve({ directory, nodeName: "a", flags })
      const client = yield* PlainClient.connect(Endpoint.parse(node.address)!)
      yield* client.put("secret-key", "secret-value")
      yield* client.call("AdminStatus")
      const sent = yield* answered(
        Effect.sync(() => requests.find(({ body }) => body.includes("AdminStatus")))
      )
      assert.strictEqual(sent.path, "/v1/traces")
      assert.include(sent.body, '"sealog"')
      assert.notMatch(JSON.stringify(requests), /secret-(key|value)/)
    }).pipe(Effect.scoped)
)

it.live(
  "a node's tracing spans join the caller's trace, whether the request comes from a client, a forwarding follower or the HTTP gateway",
  () =>
    Effect.gen(function* () {
      const { requests, spans, url } = yield* TraceCollector.start
      const places = yield* ProcessCluster.places(2)
      const environment = { OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_BSP_SCHEDULE_DELAY: "20" }
      yield* ProcessCluster.bootstrap(places, { environment })
      const childOf = (parent: { readonly traceId: string; readonly spanId: string }) =>
        spans().find(
          (span) => span.traceId === parent.traceId && span.parentSpanId === parent.spanId
        )
      const callerOf = (digit: string, sampled = true) =>
        Tracer.externalSpan({ traceId: digit.repeat(32), spanId: digit.repeat(16), sampled })

      const calls: Array<Tracer.Span> = []
      const tracer = Tracer.make({
        span: (options) => {
          calls.push(new Tracer.NativeSpan(options))
          return calls.at(-1)!
        }
      })
      const put = Kv.put("secret-key", "secret-value")
      for (const { listen } of places) {
        yield* Effect.gen(function* () {
          // The first response offers the direct path.
          yield* put
          yield* Effect.withParentSpan(put, callerOf("a", false))
          yield* Effect.withParentSpan(put, callerOf("z"))
          yield* Effect.withTracer(
            Effect.all([put, Kv.get("secret-key"), ClusterAdmin.members]),
            tracer
          )
        }).pipe(Effect.provide(SealogClient.layer({ endpoints: [listen] })))
      }
      assert.lengthOf(calls, 6)
      for (const call of calls) yield* answered(Effect.sync(() => childOf(call)))
      const isForwarded = (call: Tracer.Span) =>
        spans().filter(({ name, traceId }) => traceId === call.traceId && name === "KvWriteAll")
          .length > 1
      yield* answered(Effect.sync(() => calls.find(isForwarded)))

      const flags = ["--endpoint", places[0]!.listen, "--listen", "127.0.0.1:0", "--json"]
      const [line] = yield* (yield* Process.start(["http", ...flags])).lines(1)
      const gateway = JSON.parse(line!) as { readonly url: string; readonly token: string }
      const caller = callerOf("b")
      const headers = {
        authorization: `Bearer ${gateway.token}`,
        traceparent: `00-${caller.traceId}-${caller.spanId}-01`
      }
      yield* Effect.promise(() => fetch(`${gateway.url}/v1/keys/secret-key`, { headers }))
      yield* answered(Effect.sync(() => childOf(caller)))
      // Neither the unsampled trace nor the malformed ids reach the collector.
      assert.notMatch(JSON.stringify(requests), /secret-(key|value)|a{16}|z{16}/)
    }).pipe(Effect.scoped)
)
