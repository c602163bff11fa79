/**
 * Compares Sealog with etcd. The clusters take turns, so that other load on the machine affects them equally.
 * Compare only ratios within one run. If etcd is not installed, it prints that and measures only Sealog.
 */
import * as Effect from "effect/Effect"
import { summaryOf } from "../../test/support/Summary.ts"
import * as EtcdSide from "./EtcdSide.ts"
import * as ProcessCpu from "./ProcessCpu.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogSide from "./SealogSide.ts"
import type { Load, Measured, Operation, Side } from "./Side.ts"

interface Round extends Measured {
  /** This field and the next two are per call. */
  readonly nodeCpuMicros: number
  readonly clientCpuMicros: number
  readonly syncs: number
}

const measure = Effect.fnUntraced(function* (side: Side, load: Load) {
  const syncsBefore = yield* side.syncs
  const cpu = () => [ProcessCpu.microsOf(side.nodePids), ProcessCpu.microsOf([side.clientPid])]
  const [nodesBefore, clientBefore] = cpu() as [number, number]
  const result = yield* side.run(load)
  const [nodes, client] = cpu() as [number, number]
  const { calls } = result
  const round: Round = {
    ...result,
    nodeCpuMicros: (nodes - nodesBefore) / calls,
    clientCpuMicros: (client - clientBefore) / calls,
    syncs: ((yield* side.syncs) - syncsBefore) / calls
  }
  return round
})

const fields = [
  ...["calls", "perSecond", "p50Millis", "p99Millis"],
  ...["nodeCpuMicros", "clientCpuMicros", "syncs", "errors"]
] as ReadonlyArray<keyof Round>

const mediansOf = (rounds: ReadonlyArray<Round>) =>
  Object.fromEntries(
    fields.map((field) => [field, summaryOf(rounds.map((round) => round[field])).median])
  ) as Readonly<Record<keyof Round, number>>

const lineOf = (name: string, result: Readonly<Round>, reference: number): string => {
  const { clientCpuMicros, errors, nodeCpuMicros, p50Millis, p99Millis, perSecond, syncs } = result
  const ratio = (perSecond / reference).toFixed(2)
  const errorNote = errors === 0 ? "" : `, ${errors} errors`
  const cpu = `CPU of the nodes ${nodeCpuMicros.toFixed(0)} µs, of the client ${clientCpuMicros.toFixed(0)} µs`
  return `  ${name}: ${perSecond.toFixed(0)}/s (${ratio}), p50 ${p50Millis.toFixed(1)} ms, p99 ${p99Millis.toFixed(1)} ms, ${cpu}, syncs ${syncs.toFixed(3)} a call${errorNote}`
}

export interface Compared extends Omit<Options, "callers" | "writes"> {
  readonly operations: ReadonlyArray<Operation>
  readonly callers: ReadonlyArray<number>
}

export const run = Effect.fnUntraced(function* (options: Compared, say: Tell) {
  const { operations, rounds, seconds, warmSeconds } = options
  const etcd = yield* EtcdSide.make
  const sealogSides = yield* Effect.forEach(
    [true, false],
    (hasPins) => SealogSide.make({ hasPins }),
    {
      concurrency: "unbounded"
    }
  )
  const sides = etcd === undefined ? sealogSides : [etcd, ...sealogSides]
  const answers: Array<object> = []
  // Warm up, so that the JIT has compiled the nodes' code.
  for (const side of sides) yield* side.run({ operation: "put", callers: 64, seconds: warmSeconds })
  for (const operation of operations) {
    for (const callers of options.callers) {
      const load = { operation, callers, seconds }
      const roundsBySide = new Map<Side, Array<Round>>(sides.map((side) => [side, []]))
      for (const side of sides) yield* side.run({ ...load, seconds: seconds / 2 })
      for (let at = 0; at < rounds; at++) {
        for (const side of at % 2 === 0 ? sides : sides.toReversed()) {
          roundsBySide.get(side)!.push(yield* measure(side, load))
        }
      }
      const medians = sides.map((side) => ({
        name: side.name,
        ...mediansOf(roundsBySide.get(side)!)
      }))
      answers.push({ operation, callers, sides: medians })
      yield* say(`${operation}, ${callers} callers`)
      for (const side of medians) yield* say(lineOf(side.name, side, medians[0]!.perSecond))
    }
  }
  return answers
})
