/** Compares everyday calls with etcd and with other builds. Each build uses its own client. */
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as AskedProcess from "../AskedProcess.ts"
import { keyCount, type Stretch, valueBytes } from "./Callers.ts"
import * as Comparison from "./Comparison.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogSide from "./SealogSide.ts"
import type { Measured, Side } from "./Side.ts"

/** The rows with a ttl come last, because their deadlines and leases stay. */
const titles = {
  put: "put",
  get: "get",
  "get-expiry": "get with its expiry",
  "http-get": "HTTP get",
  range: "range of 100",
  modify: "modify, distinct keys",
  "txn-get": "transaction with a get",
  contended: "modify, one key, a client for each caller",
  limiter: "rate limiter",
  lease: "lease: grant, put, revoke",
  "some-ttl": "put, one in twenty with a ttl",
  ttl: "put with a ttl"
}

export interface Load {
  readonly call: keyof typeof titles | "fill"
  readonly callers: number
  readonly connections: "shared" | "own"
  readonly seconds: number
}

type RunInGo = (load: Load) => Effect.Effect<Measured>

/** The Go program sends the HTTP requests of every side. The gateway counts as a node. */
const startSealog = Effect.fnUntraced(function* (program: string | undefined, runInGo: RunInGo) {
  const { endpoints, nodePids, syncs } = yield* SealogSide.startNodes("members over TLS", program)
  const library =
    program === undefined
      ? join(import.meta.dirname, "../../src/client.ts")
      : join(dirname(program), "client.js")
  const callers = yield* AskedProcess.start<Stretch>(
    join(import.meta.dirname, "EverydayCallers.ts"),
    endpoints[0]!,
    library
  )
  const gateway = yield* NodeProcess.start(
    ["http", "--json", "--listen", "127.0.0.1:0", "--endpoint", endpoints[0]!],
    { program }
  )
  const address: object = JSON.parse(yield* gateway.firstLine)
  const side: Side<Load> = {
    name: program ?? "sealog",
    nodePids: [...nodePids, gateway.pid],
    clientPid: callers.pid,
    syncs,
    run: (load) =>
      load.call === "http-get"
        ? runInGo({ ...address, ...load })
        : Effect.orDie(callers.ask(JSON.stringify(load)))
  }
  return side
})

export const run = Effect.fnUntraced(function* (
  { beside, callers, rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const etcd = yield* EtcdCluster.start
  const runInGo: RunInGo = (load) => etcd.ask({ keyCount, valueBytes, ...load })
  const builds = yield* Effect.forEach([undefined, ...beside], (program) =>
    startSealog(program, runInGo)
  )
  const sides: ReadonlyArray<Side<Load>> = [{ ...etcd, name: "etcd", run: runInGo }, ...builds]
  let errors = 0
  let firstFailure: string | undefined
  const count = (title: string, name: string, result: Measured) => {
    errors += result.errors
    if (result.errors > 0) firstFailure ??= `${title}, at ${name}`
  }
  for (const side of sides) {
    count(
      "fill",
      side.name,
      yield* side.run({ call: "fill", callers: 256, connections: "shared", seconds: 0.5 })
    )
  }
  const rows: Array<object> = []
  for (const call of Object.keys(titles) as Array<keyof typeof titles>) {
    const load: Load = {
      call,
      callers: call === "range" || call === "contended" ? Math.ceil(callers / 8) : callers,
      connections: call === "contended" ? "own" : "shared",
      seconds
    }
    // The nodes and the gateway compile most of their code during their first row.
    const isFirst = call === "put" || call === "http-get"
    for (const side of builds)
      yield* side.run({ ...load, seconds: isFirst ? warmSeconds : warmSeconds / 4 })
    const title = `${titles[call]}, ${load.callers} callers`
    const results = yield* Comparison.compareOf(sides, say)(title, load, rounds)
    for (const result of results) count(title, result.name, result)
    rows.push({ ...load, sides: results })
  }
  return { rows, errors, firstFailure }
})
