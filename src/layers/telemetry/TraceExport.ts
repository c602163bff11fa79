/**
 * Exports spans to an OTLP collector: one for each request, with its name and duration, and one more for a
 * slow write.
 *
 * Spans that cannot be sent are dropped, so an unreachable collector delays nothing. Proof:
 * `test/e2e/Traces.test.ts`.
 */
import * as FetchHttpClient from "effect/http/FetchHttpClient"
import * as Layer from "effect/Layer"
import * as OtlpSerialization from "effect/observability/OtlpSerialization"
import * as OtlpTracer from "effect/observability/OtlpTracer"
import type { NodeName } from "../../domain/Ids.ts"
import { version } from "../../domain/Version.ts"

/** `endpoint` is the base URL, as OpenTelemetry defines it: without `/v1/traces`. */
export const layer = (endpoint: string, nodeName: NodeName): Layer.Layer<never> =>
  OtlpTracer.layer({
    url: `${endpoint.replace(/\/+$/, "")}/v1/traces`,
    resource: {
      serviceName: "sealog",
      serviceVersion: version,
      attributes: { "service.instance.id": nodeName }
    },
    exportInterval: "1 second",
    maxQueueSize: 8_192,
    shutdownTimeout: "1 second"
  }).pipe(Layer.provide([FetchHttpClient.layer, OtlpSerialization.layerJson]))
