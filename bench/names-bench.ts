/**
 * `npm run -s bench:names -- --keys 1000000`: measures what sealed names cost.
 *
 * Two sealed nodes run in separate processes. One is at the last level with plaintext names, and the other
 * seals its names. They take turns, with 256 callers each. Compare only the ratios within one run.
 */
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Level from "../src/domain/level/Level.ts"
import { summaryOf } from "../test/support/Summary.ts"
import * as AskedProcess from "./AskedProcess.ts"
import type { Answer, Workload } from "./NamesNode.ts"

interface Options {
  readonly keys: number
  readonly valueBytes: number
  readonly cacheMebibytes: number
  readonly calls: number
  readonly rounds: number
}

/** The nodes inherit this, and measure their memory after a garbage collection. */
process.env.NODE_OPTIONS = "--expose-gc"

const program = join(import.meta.dirname, "NamesNode.ts")
const levels = [Level.sealedNames - 1, Level.sealedNames]

const titles: Readonly<Record<Exclude<Workload, "load">, string>> = {
  put: "put of an existing key",
  get: "get",
  range: "range of 100 keys",
  create: "put of a new key"
}

/** Formats the medians of one field, for plaintext names and for sealed names. */
const pairOf = (
  rounds: ReadonlyArray<ReadonlyArray<Answer>>,
  field: keyof Answer,
  unit = 1
): string => {
  const medianOf = (of: (round: ReadonlyArray<Answer>) => number) =>
    summaryOf(rounds.map(of)).median
  const [plain, sealed] = [0, 1].map((at) =>
    (medianOf((round) => round[at]![field]) / unit).toFixed(1)
  )
  return `${plain} → ${sealed} (${medianOf(([a, b]) => b![field] / a![field]).toFixed(2)})`
}

const print = (title: string, rounds: ReadonlyArray<ReadonlyArray<Answer>>) =>
  Effect.sync(() => {
    const [cpu, thread] = [pairOf(rounds, "cpuMicros"), pairOf(rounds, "threadMicros")]
    const turn = pairOf(rounds, "longestTurnCpuMillis")
    console.log(`${title}: CPU µs ${cpu}, main thread ${thread}, longest turn ms ${turn}`)
  })

const run = Effect.fnUntraced(function* (options: Options) {
  const { cacheMebibytes, calls, keys, rounds, valueBytes } = options
  const directory = yield* TemporaryDirectory.make("names-bench")
  const start = Effect.forEach(levels, (level) =>
    AskedProcess.start<Answer>(
      program,
      ...[join(directory, `${level}`), level, keys, valueBytes, cacheMebibytes].map(String)
    )
  )
  yield* Effect.scoped(
    Effect.gen(function* () {
      const nodes = yield* start
      const ask = (workload: Workload, count: number) =>
        Effect.forEach(nodes, (node) => node.ask(workload, count))
      console.log(
        `${keys} keys, values of ${valueBytes} bytes; plaintext names → sealed names (ratio)`
      )
      yield* print("100 new keys in order", [yield* ask("load", Math.ceil(keys / 100))])
      for (const [workload, title] of Object.entries(titles)) {
        const round = ask(
          workload as Workload,
          workload === "range" ? Math.ceil(calls / 40) : calls
        )
        // The first round warms up the compiler and the cache.
        yield* round
        yield* print(title, yield* Effect.replicateEffect(round, rounds))
      }
      const last = [yield* ask("get", calls)]
      const [memory, state] = [
        pairOf(last, "memoryBytes", 2 ** 20),
        pairOf(last, "stateBytes", 2 ** 20)
      ]
      console.log(`memory MiB ${memory}, state MiB ${state}`)
    })
  )
  const restart = Effect.flatMap(start, (nodes) =>
    Effect.forEach(nodes, (node) => node.ask("get", 1))
  )
  const starts = yield* Effect.replicateEffect(Effect.scoped(restart), 3)
  console.log(`start until the first get, CPU ms ${pairOf(starts, "startMillis")}`)
}, Effect.scoped)

const count = (name: string, initial: number, description: string) =>
  Flag.Int(name).pipe(Flag.withDefault(initial), Flag.withDescription(description))

const command = Command.make(
  "bench:names",
  {
    keys: count("keys", 10_000, "Number of keys in each node"),
    valueBytes: count("value-bytes", 1024, "Size of each value"),
    cacheMebibytes: count("cache-mebibytes", 64, "Size of the cache of decrypted names"),
    calls: count("calls", 20_000, "Number of calls in each round"),
    rounds: count("rounds", 5, "Number of measured rounds for each workload")
  },
  run
)

ScriptCommand.runMain(command)
