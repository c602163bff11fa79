/**
 * Exports spans to an OTLP collector. Each request gets a span with its name and duration. A slow write gets
 * a second span, which shows where the time was spent.
 *
 * Spans that cannot be sent are dropped, so an unreachable collector delays nothing. Proof:
 * `test/e2e/Traces.test.ts`, `test/layers/base/telemetry/TraceExport.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import * as FetchHttpClient from "effect/http/FetchHttpClient"
import * as HttpClientError from "effect/http/HttpClientError"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as OtlpSerialization from "effect/observability/OtlpSerialization"
import * as OtlpTracer from "effect/observability/OtlpTracer"
import * as Predicate from "effect/Predicate"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import type { NodeName } from "../../../domain/Ids.ts"
import { version } from "../../../domain/Version.ts"

type Variables = Readonly<Record<string, string | undefined>>

const countDefaults: Variables = {
  OTEL_BSP_SCHEDULE_DELAY: "1000",
  OTEL_BSP_MAX_QUEUE_SIZE: "8192",
  OTEL_BSP_MAX_EXPORT_BATCH_SIZE: "1000"
}

const serializations: ReadonlyMap<string, typeof OtlpSerialization.layerJson> = new Map([
  ["http/json", OtlpSerialization.layerJson],
  ["http/protobuf", OtlpSerialization.layerProtobuf]
])

/**
 * Obeys the standard `OTEL_…` variables. `endpoint` is the collector's base URL, without `/v1/traces`, and
 * overrides them. A platform may set these variables for all its programs, so a bad value never stops a node.
 */
export function layer(
  endpoint: string | undefined,
  nodeName: NodeName,
  environment: Variables
): Layer.Layer<never> {
  const variables = variablesOf(endpoint, nodeName, environment)
  const nameOf = (setting: string): string =>
    `OTEL_EXPORTER_OTLP_${`OTEL_EXPORTER_OTLP_TRACES_${setting}` in variables ? "TRACES_" : ""}${setting}`
  const url = variables[nameOf("ENDPOINT")]
  if (url === undefined) return Layer.empty
  const { password, protocol = "", username } = URL.parse(url) ?? {}
  if (!/^https?:$/.test(protocol)) return unusable(nameOf("ENDPOINT"))
  if (username || password) return withCredentials
  const serialization = serializations.get(variables[nameOf("PROTOCOL")] ?? "http/json")
  if (serialization === undefined) return unusable(nameOf("PROTOCOL"))
  const badCount = Object.keys(countDefaults).find((name) => !(Number(variables[name]) >= 1))
  if (badCount !== undefined) return unusable(badCount)
  // Effect would drop such an item without a word.
  const badList = [nameOf("HEADERS"), "OTEL_RESOURCE_ATTRIBUTES"].find((name) =>
    variables[name]?.split(",").some((item) => item.trim() !== "" && !item.includes("="))
  )
  if (badList !== undefined) return unusable(badList)
  return OtlpTracer.layerFromConfig({ resource: { serviceVersion: version } }).pipe(
    Layer.provide([
      FetchHttpClient.layer,
      serialization,
      outageLogger,
      ConfigProvider.layer(ConfigProvider.fromEnvRecord(variables))
    ]),
    Layer.catchCause((cause) => unusable(/OTEL_[A-Z_]+/.exec(Cause.pretty(cause))?.[0]))
  )
}

const variablesOf = (
  endpoint: string | undefined,
  nodeName: NodeName,
  environment: Variables
): Variables => ({
  ...countDefaults,
  OTEL_TRACES_EXPORTER: "otlp",
  ...Object.fromEntries(Object.entries(environment).filter(([, value]) => Boolean(value))),
  ...(endpoint !== undefined && {
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: endpoint.replace(/\/*(?=[?#]|$)/, "/v1/traces")
  }),
  OTEL_SDK_DISABLED: environment.OTEL_SDK_DISABLED?.toLowerCase() || "false",
  // A later attribute replaces an earlier attribute of the same name.
  OTEL_RESOURCE_ATTRIBUTES: [
    `service.name=sealog,service.instance.id=${nodeName}`,
    environment.OTEL_RESOURCE_ATTRIBUTES
  ]
    .filter(Boolean)
    .join(","),
  // Effect uses this time-out only at shutdown, which a collector must not delay.
  OTEL_EXPORTER_OTLP_TRACES_TIMEOUT: "1000"
})

/** The warning omits the value, which can contain a password. */
const unusable = (name = "an OTEL_… variable"): Layer.Layer<never> =>
  Layer.effectDiscard(
    Effect.logWarning(
      `this node exports no traces: the value of ${name} is not supported. Correct it, and restart the node`
    )
  )

/** `fetch` refuses such a URL. */
const withCredentials: Layer.Layer<never> = Layer.effectDiscard(
  Effect.logWarning(
    "this node exports no traces: the collector's URL has a user name or a password. Put the credentials into OTEL_EXPORTER_OTLP_HEADERS, and restart the node"
  )
)

/** Replaces the exporter's warning, whose cause can quote a token from the URL or from a header. */
const outageLogger: Layer.Layer<never> = Layer.unwrap(
  Effect.map(Logger.CurrentLoggers, (loggers) =>
    Logger.layer([
      Logger.make((line) => {
        const message = [
          `cannot send traces to the collector (${reasonOf(Cause.squash(line.cause))}); this node drops its spans for a minute`
        ]
        for (const logger of loggers) logger.log({ ...line, message, cause: Cause.empty })
      })
    ])
  )
)

/** Returns the HTTP status or the system's error code, and never the text of an error. */
function reasonOf(error: unknown): string {
  if (HttpClientError.isHttpClientError(error) && error.response !== undefined) {
    return `status ${error.response.status}`
  }
  const code = ErrorCode.of(error)
  if (code !== undefined) return String(code)
  return Predicate.hasProperty(error, "cause") ? reasonOf(error.cause) : "the request failed"
}
