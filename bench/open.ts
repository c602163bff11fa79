/**
 * `npm run -s bench -- open`: compares `open` with `node:sqlite`, each in its own process, in a table.
 *
 * It builds and measures `dist`, because the sources start more slowly than the package that users get.
 */
import { randomBytes } from "node:crypto"
import { mkdtempSync, writeFileSync } from "node:fs"
import { join, resolve } from "node:path"
import * as Console from "effect/Console"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import * as LongRun from "../scripts/processes/LongRun.ts"
import * as ProgramRun from "../scripts/processes/ProgramRun.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { summaryOf } from "../test/support/Summary.ts"
import * as AskedProcess from "./AskedProcess.ts"
import * as Footprint from "./cluster/Footprint.ts"
import * as Turns from "./cluster/Turns.ts"

class BuildFailed extends Data.TaggedError("BuildFailed")<{ readonly message: string }> {}

const flags = {
  rounds: Flag.Int("rounds").pipe(
    Flag.withDefault(7),
    Flag.withDescription("Number of rounds for each row")
  ),
  seconds: Flag.Finite("seconds").pipe(
    Flag.withDefault(1),
    Flag.withDescription("Length of a round")
  ),
  keys: Flag.Int("keys").pipe(
    Flag.withDefault(10_000),
    Flag.withDescription("Number of keys in the store, at least 100")
  ),
  beside: Flag.String("beside").pipe(
    Flag.atLeast(0),
    Flag.withDescription("Also compare this dist/index.js of another build")
  )
}

interface Side {
  readonly name: string
  /** The library and the folder, as `store.mjs` takes them. */
  readonly line: ReadonlyArray<string>
}

/** The elapsed time, and the CPU time of all threads. */
interface Cost {
  readonly time: number
  readonly cpu: number
}

const program = join(import.meta.dirname, "open/store.mjs")
const idleMillis = 10_000

const calls = [
  { title: "A lone get, µs", call: "get", callerCount: 1 },
  { title: "A range of 100 keys, µs", call: "range", callerCount: 1 },
  { title: "A lone put, µs", call: "put", callerCount: 1 },
  { title: "64 concurrent puts, µs for each", call: "put", callerCount: 64 }
]

const printRow = (...cells: ReadonlyArray<string>) => Console.log(`| ${cells.join(" | ")} |`)

const medianOf = (rounds: ReadonlyArray<Cost>, field: keyof Cost): string =>
  summaryOf(rounds.map((round) => round[field])).median.toFixed(1)

const compare = <E>(title: string, turns: ReadonlyArray<Turns.Turn<Cost, E>>, count: number) =>
  Effect.flatMap(Turns.take(turns, count), (results) =>
    printRow(
      title,
      ...results.map(({ rounds }) => `${medianOf(rounds, "time")} (${medianOf(rounds, "cpu")})`)
    )
  )

/** Measures the whole life of a process, in milliseconds. */
const runOnce = Effect.fnUntraced(function* ({ line }: Side, ...task: ReadonlyArray<string>) {
  const start = performance.now()
  const { code, stderr, stdout } = yield* Effect.promise(() =>
    ProgramRun.run(process.execPath, [program, ...line, ...task])
  )
  if (code !== 0)
    return yield* new AskedProcess.ProcessEnded({ message: `the script has failed: ${stderr}` })
  const { system, user } = JSON.parse(stdout) as NodeJS.CpuUsage
  return { time: performance.now() - start, cpu: (system + user) / 1_000 }
})

const build: Effect.Effect<void, BuildFailed> = Effect.gen(function* () {
  const cwd = join(import.meta.dirname, "..")
  const { code, output } = yield* LongRun.run(process.execPath, ["scripts/build.ts"], { cwd })
  if (code !== 0) return yield* new BuildFailed({ message: `the build failed:\n${output}` })
})

const command = Command.make(
  "bench open",
  flags,
  Effect.fnUntraced(function* ({ beside, keys, rounds, seconds }) {
    yield* build
    const root = yield* (yield* FileSystem.FileSystem).makeTempDirectoryScoped()
    const sideOf = (name: string, library: string): Side => {
      const folder = mkdtempSync(join(root, "side-"))
      writeFileSync(join(folder, "kek"), randomBytes(32), { mode: 0o600 })
      return { name, line: [library, folder] }
    }
    const sides = [
      sideOf("SQLite", "sqlite"),
      sideOf("`open`", join(import.meta.dirname, "../dist/index.js")),
      ...beside.map((path) => sideOf(path, resolve(path)))
    ]
    for (const side of sides) yield* runOnce(side, "fill", `${keys}`)

    yield* printRow(`${keys} keys; median (CPU time)`, ...sides.map(({ name }) => name))
    const scripts = sides.map((side) => ({ name: side.name, round: runOnce(side, "get") }))
    yield* compare("A script that opens and gets one key, ms", scripts, rounds)

    const stores = yield* Effect.forEach(sides, ({ line, name }) =>
      Effect.map(AskedProcess.start<Cost>(program, ...line), (store) => ({ ...store, name }))
    )
    for (const { ask } of stores) yield* ask("get", keys, 1, 1)
    yield* Effect.sleep(idleMillis)
    const memory = stores.map(({ pid }) => (Footprint.anonymousBytesOf(pid) / 2 ** 20).toFixed(0))
    yield* printRow("Idle anonymous memory, MiB", ...memory)

    for (const { call, callerCount, title } of calls) {
      const turns = stores.map(({ ask, name }) => ({
        name,
        round: ask(call, keys, callerCount, seconds * 1_000)
      }))
      // The first round only warms the code up.
      yield* Turns.take(turns, 1)
      yield* compare(title, turns, rounds)
    }
  }, Effect.scoped)
)

ScriptCommand.runMain(command)
