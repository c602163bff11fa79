/**
 * Compares Sealog with etcd. The clusters take turns, so that other load on the machine affects them equally.
 * Compare only ratios within one run.
 */
import * as Effect from "effect/Effect"
import * as DeviceFlushes from "./DeviceFlushes.ts"
import * as ProcessCpu from "./ProcessCpu.ts"
import type { Options, Tell } from "./Scenario.ts"
import { type Load, type Measured, type Operation, type Side, summarise } from "./Side.ts"
import * as Turns from "./Turns.ts"

interface Round extends Measured {
  /** This field and the next three are per call. */
  readonly nodeCpuMicros: number
  readonly clientCpuMicros: number
  /** The commits of the log on all nodes. A commit takes LMDB two device syncs, and etcd one. */
  readonly syncs: number
  /** The flushes that the disk has performed for any process, or `NaN` if Linux does not report them. */
  readonly deviceFlushes: number
}

const measure = Effect.fnUntraced(function* <L>(side: Side<L>, load: L) {
  const syncsBefore = yield* side.syncs
  const cpu = () => [ProcessCpu.microsOf(side.nodePids), ProcessCpu.microsOf([side.clientPid])]
  const [nodesBefore, clientBefore] = cpu() as [number, number]
  const flushesBefore = DeviceFlushes.count()
  const result = yield* side.run(load)
  const flushes = DeviceFlushes.count() - flushesBefore
  const [nodes, client] = cpu() as [number, number]
  const { calls } = result
  const round: Round = {
    ...result,
    nodeCpuMicros: (nodes - nodesBefore) / calls,
    clientCpuMicros: (client - clientBefore) / calls,
    syncs: ((yield* side.syncs) - syncsBefore) / calls,
    deviceFlushes: flushes / calls
  }
  return round
})

const lineOf = (name: string, result: Round, reference: number): string => {
  const { clientCpuMicros, errors, nodeCpuMicros, p50Millis, p99Millis, perSecond } = result
  const ratio = (perSecond / reference).toFixed(2)
  const errorNote = errors === 0 ? "" : `, ${errors} errors`
  const { listsPerSecond } = result
  const lists = listsPerSecond === undefined ? "" : `, beside ${listsPerSecond.toFixed(0)} ranges/s`
  const cpu = `CPU of the nodes ${nodeCpuMicros.toFixed(0)} µs, of the client ${clientCpuMicros.toFixed(0)} µs`
  const countOf = (count: number) => (Number.isNaN(count) ? "unknown" : count.toFixed(3))
  const disk = `log commits ${countOf(result.syncs)}, disk flushes ${countOf(result.deviceFlushes)} a call`
  return `  ${name}: ${perSecond.toFixed(0)}/s (${ratio})${lists}, p50 ${p50Millis.toFixed(1)} ms, p99 ${p99Millis.toFixed(1)} ms, ${cpu}, ${disk}${errorNote}`
}

export type Row = Omit<Load, "operation" | "seconds">

const allRows: ReadonlyArray<Row> = [
  { callers: 1, connections: "shared" },
  { callers: 64, connections: "shared" },
  { callers: 256, connections: "shared" },
  { callers: 64, connections: "own" },
  { callers: 64, connections: "own", beginsAtFollower: true },
  { callers: 256, connections: "shared", keyCount: 1_000_000 }
]

/** Returns all rows, or only the rows in which each caller has its own connection. */
export const rowsOf = (connections: Row["connections"]): ReadonlyArray<Row> =>
  connections === "own" ? allRows.filter((row) => row.connections === "own") : allRows

export interface Compared extends Omit<Options, "beside" | "callers" | "writes"> {
  readonly operations: ReadonlyArray<Operation>
  readonly rows: ReadonlyArray<Row>
}

const titleOf = ({ beginsAtFollower, callers, connections, keyCount, operation }: Load): string =>
  [
    `${operation}, ${callers} callers`,
    connections === "own" ? " with a connection each" : "",
    beginsAtFollower === true ? ", beginning at a follower" : "",
    keyCount === undefined ? "" : `, random keys out of ${keyCount}`
  ].join("")

/**
 * Rows with their own number of keys come last, because they enlarge the state. They only put, because most
 * gets would find nothing.
 */
const orderOf = (operations: ReadonlyArray<Operation>, rows: ReadonlyArray<Row>) => {
  const all = operations.flatMap((operation) => rows.map((row) => ({ operation, ...row })))
  return [
    ...all.filter(({ keyCount }) => keyCount === undefined),
    ...all.filter(({ keyCount, operation }) => keyCount !== undefined && operation === "put")
  ]
}

/** Returns a function that measures one row on all sides, and prints it. */
export const compareOf = <L>(sides: ReadonlyArray<Side<L>>, say: Tell) =>
  Effect.fnUntraced(function* (title: string, load: L, roundCount: number) {
    const turns = sides.map((side) => ({ name: side.name, round: measure(side, load) }))
    const results = (yield* Turns.take(turns, roundCount)).map((turn) => ({
      name: turn.name,
      ...summarise(turn.rounds)
    }))
    yield* say(title)
    for (const result of results) yield* say(lineOf(result.name, result, results[0]!.perSecond))
    return results
  })

/** Returns a result for each operation and row. The first rounds after the start are only printed. */
export const run = Effect.fnUntraced(function* (
  sides: ReadonlyArray<Side>,
  { operations, rounds, rows, seconds, warmSeconds }: Compared,
  say: Tell
) {
  const compare = compareOf(sides, say)
  // The nodes compile their code during this time, so it is reported apart.
  const cold: Load = { operation: "put", callers: 64, connections: "shared", seconds }
  const coldTitle = `${titleOf(cold)}, in the first ${warmSeconds} s of load`
  yield* compare(coldTitle, cold, Math.ceil(warmSeconds / seconds))
  const answers: Array<{ readonly sides: ReadonlyArray<Round & { readonly name: string }> }> = []
  for (const row of orderOf(operations, rows)) {
    const load = { ...row, seconds }
    for (const side of sides) yield* side.run(load)
    answers.push({ ...row, sides: yield* compare(titleOf(load), load, rounds) })
  }
  return answers
})
