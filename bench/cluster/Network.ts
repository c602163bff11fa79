/** Compares Sealog with etcd at a round trip of 10 ms, between the members and to the client. */
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Distance from "./Distance.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import * as Everyday from "./Everyday.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as SealogSide from "./SealogSide.ts"

const roundTripMillis = 10

const startSealog = Effect.fnUntraced(function* (program: string | undefined) {
  const places = yield* Distance.places(SealogCluster.names, roundTripMillis)
  const { endpoints, ...nodes } = yield* SealogSide.startNodes("members over TLS", program, places)
  const relay = yield* Distance.relayTo(Endpoint.parse(endpoints[0]!)!, roundTripMillis)
  const callers = yield* Everyday.startCallers({ endpoint: Endpoint.format(relay), program })
  return { name: program ?? "sealog", ...nodes, ...callers }
})

export const run = Effect.fnUntraced(function* (options: Options, say: Tell) {
  const { beside, callers } = options
  const etcd = yield* EtcdCluster.startApart(roundTripMillis)
  const sides = [etcd, ...(yield* Effect.forEach([undefined, ...beside], startSealog))]
  const rows: ReadonlyArray<Everyday.Row> = [
    { call: "put", callers: 1 },
    { call: "get", callers: 1 },
    // The pauses set this row's rate, so only its latencies compare.
    { call: "put", callers, pauseMillis: 100 },
    { call: "mixed", callers },
    { call: "txn-read", callers }
  ]
  return yield* Everyday.compare(sides, rows, options, say)
})
