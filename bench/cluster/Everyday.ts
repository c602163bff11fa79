/** Compares everyday calls with etcd and with other builds. Each build uses its own client. */
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as AskedProcess from "../AskedProcess.ts"
import { type Stretch, valueBytes } from "./Callers.ts"
import * as Comparison from "./Comparison.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogSide from "./SealogSide.ts"
import type { Measured, Side } from "./Side.ts"

/** The rows with a ttl and the cold row come last, because their deadlines, leases and keys stay. */
const titles = {
  put: "put",
  get: "get",
  "get-expiry": "get with its expiry",
  "http-get": "HTTP get",
  range: "range of 100",
  modify: "modify, distinct keys",
  "txn-get": "transaction with a get",
  "put-listing": "put while another client lists",
  "get-listing": "get while another client lists",
  "txn-get-listing": "transaction with a get while another client lists",
  contended: "modify, one key, a client for each caller",
  limiter: "rate limiter",
  lease: "lease: grant, put, revoke",
  "some-ttl": "put, one in twenty with a ttl",
  ttl: "put with a ttl",
  "range-cold": "range of 100 in a store of ten times the cache"
}

export const rowNames = Object.keys(titles) as ReadonlyArray<keyof typeof titles>

const coldKeyCount = (10 * Limits.rangeCacheBytesMax) / valueBytes

const allTitles = {
  ...titles,
  fill: "fill",
  "fill-cold": "fill ten times the cache",
  mixed: "put or transaction with a get",
  "txn-read": "transaction of four gets"
}

export interface Row {
  readonly call: keyof typeof allTitles
  readonly callers: number
  /** The mean of a random pause before each call, so that calls arrive independently. */
  readonly pauseMillis?: number
  /** The number of keys of the cold row. */
  readonly coldKeyCount?: number
}

export interface Load extends Row {
  readonly connections: "shared" | "own"
  readonly seconds: number
}

interface Client {
  readonly endpoint: string
  /** The `main.js` of another build, whose client the callers then use. */
  readonly program?: string | undefined
  readonly accessFile?: string
}

/** Starts the process with Sealog's callers. */
export const startCallers = Effect.fnUntraced(function* ({
  accessFile = "",
  endpoint,
  program
}: Client) {
  const library =
    program === undefined
      ? join(import.meta.dirname, "../../src/client.ts")
      : join(dirname(program), "client.js")
  const callers = join(import.meta.dirname, "EverydayCallers.ts")
  const { ask, pid } = yield* AskedProcess.start<Stretch>(callers, endpoint, library, accessFile)
  return { clientPid: pid, run: (load: Load) => Effect.orDie(ask(JSON.stringify(load))) }
})

type RunInGo = (load: Load) => Effect.Effect<Measured>

/** Adds the rows in which another program lists, back to back, while the callers run. */
const withLister = (
  side: Side<Load>,
  list: (load: Load) => Effect.Effect<Measured>
): Side<Load> => ({
  ...side,
  run: (load) => {
    const [call, isListing] = load.call.split("-listing") as [Load["call"], string?]
    if (isListing === undefined) return side.run(load)
    return Effect.zipWith(
      side.run({ ...load, call }),
      list({ ...load, call: "range", callers: fewOf(load.callers) }),
      (calls, lists) => ({
        ...calls,
        listsPerSecond: lists.perSecond,
        errors: calls.errors + lists.errors,
        firstFailure: calls.firstFailure ?? lists.firstFailure
      }),
      { concurrent: true }
    )
  }
})

const fewOf = (callers: number): number => Math.ceil(callers / 8)

/** The Go program sends the HTTP requests of every side. The gateway counts as a node. */
const startSealog = Effect.fnUntraced(function* (program: string | undefined, runInGo: RunInGo) {
  const { endpoints, nodePids, syncs } = yield* SealogSide.startNodes("members over TLS", program)
  const callers = yield* startCallers({ endpoint: endpoints[0]!, program })
  const lister = yield* startCallers({ endpoint: endpoints[0]!, program })
  const gateway = yield* NodeProcess.start(
    ["http", "--json", "--listen", "127.0.0.1:0", "--endpoint", endpoints[0]!],
    { program }
  )
  const address: object = JSON.parse(yield* gateway.firstLine)
  const side: Side<Load> = {
    name: program ?? "sealog",
    nodePids: [...nodePids, gateway.pid],
    clientPid: callers.clientPid,
    syncs,
    run: (load) => (load.call === "http-get" ? runInGo({ ...address, ...load }) : callers.run(load))
  }
  return withLister(side, lister.run)
})

export const run = Effect.fnUntraced(function* (
  options: Options & { readonly row: typeof rowNames },
  say: Tell
) {
  const { beside, callers, row: chosen } = options
  const etcd = yield* EtcdCluster.start
  const lister = yield* etcd.startOtherClient
  const builds = yield* Effect.forEach([undefined, ...beside], (program) =>
    startSealog(program, etcd.run)
  )
  const rows = rowNames
    .filter((call) => chosen.length === 0 || chosen.includes(call))
    .map((call) => ({
      call,
      callers: call.startsWith("range") || call === "contended" ? fewOf(callers) : callers,
      ...(call === "range-cold" && { coldKeyCount })
    }))
  return yield* compare([withLister(etcd, lister.run), ...builds], rows, options, say)
})

/** Fills each side, and measures the rows. The first side is written in Go, so it needs no warm-up. */
export const compare = Effect.fnUntraced(function* (
  sides: ReadonlyArray<Side<Load>>,
  wanted: ReadonlyArray<Row>,
  { rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  let errors = 0
  let firstFailure: string | undefined
  const count = (title: string, name: string, result: Measured) => {
    errors += result.errors
    if (result.errors > 0) firstFailure ??= `${title}, at ${name}: ${result.firstFailure ?? ""}`
  }
  const fill = Effect.fnUntraced(function* (row: Row) {
    for (const side of sides) {
      const result = yield* side.run({ ...row, connections: "shared", seconds: 0.5 })
      count(allTitles[row.call], side.name, result)
    }
  })
  yield* fill({ call: "fill", callers: 256 })
  const rows: Array<object> = []
  for (const row of wanted) {
    const { call, pauseMillis } = row
    const load: Load = { ...row, connections: call === "contended" ? "own" : "shared", seconds }
    if (call === "range-cold") yield* fill({ ...row, call: "fill-cold", callers: 8 })
    // The nodes, the gateway and the lister compile most of their code during their first row.
    const isFirst = row === wanted[0] || ["http-get", "range", "put-listing"].includes(call)
    for (const side of sides.slice(1))
      yield* side.run({ ...load, seconds: isFirst ? warmSeconds : warmSeconds / 4 })
    const pauses = pauseMillis === undefined ? "" : `, each pausing ${pauseMillis} ms on average`
    const title = `${allTitles[call]}, ${load.callers} callers${pauses}`
    const results = yield* Comparison.compareOf(sides, say)(title, load, rounds)
    for (const result of results) count(title, result.name, result)
    rows.push({ ...load, sides: results })
  }
  return { rows, errors, firstFailure }
})
