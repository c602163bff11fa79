/**
 * One process that writes to PostgreSQL: `node writer.ts URL NAME`.
 *
 * It reads one command per line from stdin, and prints one line of JSON for each:
 * - `logs COUNT CALLERS SECONDS` measures puts into COUNT logs that belong to this process.
 * - `plain CALLERS SECONDS` measures inserts of rows of the same size.
 * - `old SAVES` saves one key of 100 KiB that often in a new log, and measures the next opening of that log.
 * - `memory` reports the number of open logs and the size of the live heap.
 */
import { createInterface } from "node:readline"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as PgClient from "@effect/sql-pg/PgClient"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Stream from "effect/Stream"
import * as SqlClient from "effect/sql/SqlClient"
import { Cutover, EncryptionAdmin, KekProviderMemory, Kv, KvStore } from "../../src/index.ts"
import { SharedLogSql, SharedNode } from "../../src/shared.ts"
import { seededNumbers } from "../../test/support/SeededNumbers.ts"
import * as Callers from "../cluster/Callers.ts"

const [url = "", name = ""] = process.argv.slice(2)

setFlagsFromString("--expose-gc")
const collect: () => void = runInNewContext("gc")

const liveHeapBytes = (): number => {
  collect()
  return process.memoryUsage().heapUsed
}

const kek = KekProviderMemory.layer({ bytes: Buffer.alloc(32, 7) })

/** Opens a sealed log, as you would if the database were run by a third party. */
const openLog = (log: string) =>
  Effect.gen(function* () {
    const node = yield* Layer.build(
      SharedNode.layerKv().pipe(Layer.provide([SharedLogSql.layer({ log }), kek]))
    )
    yield* Context.get(node, EncryptionAdmin).enableStorageEnvelope
    yield* Context.get(node, Cutover).enableRaftEnvelope
    return Context.get(node, KvStore)
  })

/** Runs the callers, and adds this process's CPU time per call to their measurements. */
const measure = Effect.fnUntraced(function* (...args: Parameters<typeof Callers.runFor>) {
  const before = process.cpuUsage()
  const stretch = yield* Callers.runFor(...args)
  const { system, user } = process.cpuUsage(before)
  return { ...stretch, cpuMillis: (system + user) / 1_000 / Math.max(1, stretch.calls) }
})

const documentBytes = 100 * 1_024

const measureOpening = Effect.fnUntraced(function* (saveCount: number) {
  const shared = SharedLogSql.layer({ log: `${name}/old/${saveCount}` })
  const node = Layer.provide(SharedNode.layerKv({ sealing: "required" }), [shared, kek])
  const save = Kv.put("document", "x".repeat(documentBytes))
  yield* Effect.provide(Effect.replicateEffect(save, saveCount, { discard: true }), node)
  const liveBytes = () => {
    // The second collection waits until the first has freed its buffers.
    collect()
    return liveHeapBytes() + process.memoryUsage().arrayBuffers
  }
  const [bytesBefore, cpuBefore] = [liveBytes(), process.cpuUsage()]
  const measure = Effect.map(Kv.getText("document"), () => {
    const { system, user } = process.cpuUsage(cpuBefore)
    return { cpuMillis: (system + user) / 1_000, heapBytes: liveBytes() - bytesBefore }
  })
  return yield* Effect.provide(measure, node)
})

const program = Effect.gen(function* () {
  const sql = yield* SqlClient.SqlClient
  const numbers = seededNumbers(1)
  const stores: Array<KvStore["Service"]> = []
  const value = Buffer.alloc(Callers.valueBytes, 0x5a)
  const insert = Effect.suspend(
    () => sql`INSERT INTO plain (name, body) VALUES (${`key-${numbers.below(1e9)}`}, ${value})`
  )
  const run = Effect.fnUntraced(function* (line: string) {
    const [command, ...args] = line.split(" ")
    const [first = 0, second = 0, third = 0] = args.map(Number)
    if (command === "memory") return { openCount: stores.length, heapBytes: liveHeapBytes() }
    if (command === "old") return yield* measureOpening(first)
    if (command === "plain") return yield* measure(second, { callers: first, call: insert })
    const missing = Array.from({ length: Math.max(0, first - stores.length) }, (_, at) =>
      openLog(`${name}/${stores.length + at}`)
    )
    stores.push(...(yield* Effect.forEach(missing, (open) => open, { concurrency: 16 })))
    const call = Effect.suspend(() => Callers.puttingTo(stores[numbers.below(first)]!))
    return yield* measure(third, { callers: second, call })
  })
  yield* Stream.fromAsyncIterable(createInterface(process.stdin), String).pipe(
    Stream.runForEach((line) =>
      Effect.map(run(line), (result) => console.log(JSON.stringify(result)))
    )
  )
})

program.pipe(
  Effect.scoped,
  // With the 4 connections of the logs, three processes stay below the server's limit of 100.
  Effect.provide(PgClient.layer({ url: Redacted.make(url), maxConnections: 28 })),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
