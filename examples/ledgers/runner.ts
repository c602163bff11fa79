/**
 * One of the processes that share the ledgers: `node runner.ts DATABASE PORT KEK`.
 *
 * It reads one command per line from stdin:
 * - `book ENTRY FROM UNTIL` books an entry in each ledger of the range, on whichever process it runs.
 * - `count FROM UNTIL` prints the total number of entries in those ledgers.
 * - `encrypt` encrypts every ledger in the database, and prints how many are clean and how many exist.
 * - `open` prints the number of ledgers open in this process, and the heap size in MB.
 */
import { readFileSync } from "node:fs"
import { createInterface } from "node:readline"
import * as NodeClusterSocket from "@effect/platform-node/NodeClusterSocket"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as PgClient from "@effect/sql-pg/PgClient"
import * as Console from "effect/Console"
import * as RunnerAddress from "effect/cluster/RunnerAddress"
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { KekProviderMemory } from "../../src/index.ts"
import { SharedLogSql } from "../../src/shared.ts"
import * as Ledger from "./Ledger.ts"

const [database = "", port = "", kekFile = ""] = process.argv.slice(2)

const shardingConfig = {
  runnerAddress: Option.some(RunnerAddress.make("127.0.0.1", Number(port))),
  shardLockExpiration: "15 seconds",
  refreshAssignmentsInterval: "500 millis",
  runnerHealthCheckInterval: "1 second"
} as const

const ledgers = Ledger.layer(KekProviderMemory.layer({ bytes: readFileSync(kekFile) })).pipe(
  Layer.provideMerge(NodeClusterSocket.layer({ storage: "sql", shardingConfig })),
  Layer.provideMerge(PgClient.layer({ url: Redacted.make(database), maxConnections: 20 }))
)

const retries = Schedule.upTo(Schedule.spaced("200 millis"), { duration: "10 minutes" })

/** Retries after defects too: a ledger may move, restart, lose its process or wait for the database. */
const untilAnswered = <A, E>(request: Effect.Effect<A, E>, timeout: Duration.Input) =>
  request.pipe(
    Effect.timeout(timeout),
    Effect.sandbox,
    Effect.retry(retries),
    Effect.catch(Effect.failCause)
  )

const program = Effect.gen(function* () {
  const clientOf = yield* Ledger.Ledger.client
  const forEachLedger = <A, E>(
    [from = 0, until = 0]: ReadonlyArray<number>,
    ask: (ledger: ReturnType<typeof clientOf>) => Effect.Effect<A, E>
  ) =>
    Effect.forEach(
      Array.from({ length: until - from }, (_, at) => clientOf(String(from + at))),
      (ledger) => untilAnswered(ask(ledger), "15 seconds"),
      { concurrency: 32 }
    )
  const encryptAll = SharedLogSql.names().pipe(
    Stream.filter((log) => log.startsWith(Ledger.logPrefix)),
    Stream.map((log) => clientOf(log.slice(Ledger.logPrefix.length))),
    Stream.mapEffect((ledger) => untilAnswered(ledger.Encrypt(), "1 minute"), {
      concurrency: 12,
      unordered: true
    }),
    Stream.runCollect
  )
  const answer = Effect.fnUntraced(function* (line: string) {
    const [command, ...args] = line.split(" ")
    const numbers = args.map(Number)
    if (command === "open") {
      const { heapUsed } = process.memoryUsage()
      return `${Ledger.open.count} ${Math.round(heapUsed / 1e6)}`
    }
    if (command === "encrypt") {
      const results = yield* encryptAll
      return `${results.filter((isClean) => isClean).length} ${results.length}`
    }
    if (command === "book") {
      const [entry = 0, ...range] = numbers
      yield* forEachLedger(range, (ledger) => ledger.Book({ entry }))
      return "booked"
    }
    const counts = yield* forEachLedger(numbers, (ledger) => ledger.Count())
    return String(counts.reduce((sum, count) => sum + count, 0))
  })
  yield* Console.log("ready")
  yield* Stream.fromAsyncIterable(createInterface(process.stdin), String).pipe(
    Stream.runForEach((line) => Effect.flatMap(answer(line), Console.log))
  )
})

program.pipe(
  Effect.provide(ledgers),
  // Log to stderr, because the parent process reads the responses from stdout.
  Effect.provide(Logger.layer([Logger.withConsoleError(Logger.formatLogFmt)])),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
