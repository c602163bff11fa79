/**
 * `npm run -s bench -- cluster`: compares three real nodes and a client over real sockets with etcd.
 *
 * `--scenario` selects another measurement. `vault` compares with Vault, and all others but `long` and
 * `member-down` with etcd. The benchmark exits with code 1 if a retrying client sees an error.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Bulk from "./cluster/Bulk.ts"
import * as Comparison from "./cluster/Comparison.ts"
import * as Events from "./cluster/Events.ts"
import * as Everyday from "./cluster/Everyday.ts"
import * as FullHistory from "./cluster/FullHistory.ts"
import * as Locks from "./cluster/Locks.ts"
import * as Long from "./cluster/Long.ts"
import * as MemberDown from "./cluster/MemberDown.ts"
import * as Neighbours from "./cluster/Neighbours.ts"
import * as Network from "./cluster/Network.ts"
import { CallsFailed, failOnErrors, type Tell } from "./cluster/Scenario.ts"
import { operations } from "./cluster/Side.ts"
import * as Sides from "./cluster/Sides.ts"
import * as Start from "./cluster/Start.ts"
import * as Vault from "./cluster/Vault.ts"
import * as Watchers from "./cluster/Watchers.ts"

const scenarios = {
  "member-down": { run: MemberDown.run, callers: 64, seconds: 5 },
  long: { run: Long.run, callers: 256, seconds: 0 },
  everyday: { run: Everyday.run, callers: 64, seconds: 1 },
  network: { run: Network.run, callers: 64, seconds: 2 },
  vault: { run: Vault.run, callers: 64, seconds: 1 },
  events: { run: Events.run, callers: 1, seconds: 3 },
  watchers: { run: Watchers.run, callers: 10_000, seconds: 5 },
  "spread-watchers": { run: Watchers.runSpread, callers: 10_000, seconds: 2 },
  locks: { run: Locks.run, callers: 16, seconds: 3 },
  neighbours: { run: Neighbours.run, callers: 512, seconds: 10 },
  start: { run: Start.run, callers: 1, seconds: 0 },
  bulk: { run: Bulk.run, callers: 1, seconds: 0 }
} as const
const names = Object.keys(scenarios) as ReadonlyArray<keyof typeof scenarios>

const optionalFlag = <A>(flag: Flag.Flag<A>, description: string) =>
  flag.pipe(Flag.withDescription(description), Flag.optional, Flag.map(Option.getOrUndefined))

const atLeast = (least: number) =>
  Flag.filter(
    (value: number) => value >= least,
    () => `at least ${least}`
  )

const flags = {
  scenario: optionalFlag(
    Flag.Literals("scenario", names),
    "The scenario to run; by default, the comparison with etcd"
  ),
  rounds: Flag.Int("rounds").pipe(
    atLeast(1),
    Flag.withDefault(5),
    Flag.withDescription("Number of rounds for each cluster")
  ),
  seconds: optionalFlag(
    Flag.Finite("seconds").pipe(atLeast(0.1)),
    "Length of a round, or of each part of a scenario"
  ),
  "warm-seconds": optionalFlag(
    Flag.Finite("warm-seconds").pipe(atLeast(0.1)),
    "Length of the warm-up; by default 60 in the comparison, and 8 in a scenario"
  ),
  callers: optionalFlag(
    Flag.Int("callers").pipe(atLeast(1)),
    "Number of concurrent callers; the comparison has 1, 64 and 256 on one client, and 64 with a client each"
  ),
  "own-connections": Flag.Boolean("own-connections").pipe(
    Flag.withDefault(false),
    Flag.withDescription(
      "Give each caller its own client, in the comparison; 64 callers by default"
    )
  ),
  side: Flag.Literals("side", Sides.names).pipe(
    Flag.atLeast(0),
    Flag.withDescription("Compare only these sides; repeat the flag for each side")
  ),
  beside: Flag.File("beside", { mustExist: true }).pipe(
    Flag.atLeast(0),
    Flag.withDescription("Also compare nodes that run this dist/main.js of another build")
  ),
  history: FullHistory.flag(
    "Also compare a cluster with a full history of this many MiB; scenarios ignore this flag"
  ),
  only: Flag.Literals("only", operations).pipe(
    Flag.atLeast(0),
    Flag.withDescription("Compare only these kinds of call; repeat the flag for each kind")
  ),
  row: Flag.Literals("row", Everyday.rowNames).pipe(
    Flag.atLeast(0),
    Flag.withDescription(
      "Run only these rows of the scenario `everyday`; repeat the flag for each row"
    )
  ),
  writes: Flag.Int("writes").pipe(
    // The scenario has ten parts, and each needs at least one write.
    atLeast(10),
    Flag.withDefault(2_000_000),
    Flag.withDescription("Number of writes in the scenario `long`")
  ),
  keys: Flag.Int("keys").pipe(
    atLeast(1),
    Flag.withDefault(20_000),
    Flag.withDescription("Number of keys in the smaller store of the scenario `bulk`")
  ),
  json: Flag.Boolean("json").pipe(
    Flag.withDefault(false),
    Flag.withDescription("Print the result as one line of JSON")
  )
}

const print = (line: string) => Effect.sync(() => console.log(line))

const command = Command.make(
  "bench cluster",
  flags,
  Effect.fnUntraced(function* ({ json, only, scenario, "warm-seconds": warmSeconds, ...settings }) {
    const say: Tell = json ? () => Effect.void : print
    const printJson = (result: object) => (json ? print(JSON.stringify(result)) : Effect.void)
    if (scenario === undefined) {
      const { callers, rounds, seconds = 2 } = settings
      const connections = settings["own-connections"] ? "own" : "shared"
      const options: Comparison.Compared = {
        ...{ rounds, seconds, warmSeconds: warmSeconds ?? 60 },
        operations: only.length === 0 ? operations : only,
        rows: callers === undefined ? Comparison.rowsOf(connections) : [{ callers, connections }]
      }
      const sides = yield* Sides.start(settings.side, settings.beside, settings.history)
      const rows = yield* Comparison.run(sides, options, say)
      yield* printJson(rows)
      return yield* failOnErrors(rows.flatMap((row) => row.sides))
    }
    const { run, ...defaults } = scenarios[scenario]
    const { callers = defaults.callers, seconds = defaults.seconds } = settings
    const result = yield* run({ ...settings, callers, seconds, warmSeconds: warmSeconds ?? 8 }, say)
    yield* printJson(result)
    if (result.errors > 0) return yield* new CallsFailed(result)
  }, Effect.scoped)
)

ScriptCommand.runMain(command)
