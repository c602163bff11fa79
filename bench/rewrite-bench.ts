/**
 * `npm run -s bench:rewrite -- --values 1000000`: measures how long a rewrite of the state takes, and how
 * much it slows down writers.
 *
 * A node in a separate process, with a heap of at most 256 MiB, holds that many 1 KiB plaintext values.
 * 64 callers write for a fixed time before the rewrite, and again during it. Compare only the ratio within
 * one run.
 */
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import * as SealogClient from "../src/layers/client/SealogClient.ts"
import { EncryptionAdmin } from "../src/services/encryption/EncryptionAdmin.ts"
import { KvStore } from "../src/services/requests/KvStore.ts"

const value = Buffer.alloc(1024, 0x5a)
const callerCount = 64
const roundMillis = 20_000
const loadedAtOnce = 100

/** This limits only the node, which inherits it. This process holds no state. */
process.env.NODE_OPTIONS = "--max-old-space-size=256"

const keyOf = (at: number) => Buffer.from(`old/${String(at).padStart(9, "0")}`)

const load = (store: KvStore["Service"], count: number) =>
  Effect.forEach(
    Array.from({ length: Math.ceil(count / loadedAtOnce) }, (_, lot) => lot * loadedAtOnce),
    (from) => {
      const keys = Array.from(
        { length: Math.min(loadedAtOnce, count - from) },
        (_, at) => from + at
      )
      const onSuccess = keys.map((at) => ({ _tag: "Put" as const, key: keyOf(at), value }))
      return store.txn({ compares: [], onSuccess, onFailure: [] })
    },
    { concurrency: 8, discard: true }
  )

interface WriteStats {
  readonly perSecond: number
  /** The 99th percentile of the put latency. */
  readonly p99Millis: number
}

const measureWrites = Effect.fnUntraced(function* (store: KvStore["Service"]) {
  const startedAt = performance.now()
  const latencies: Array<number> = []
  let puts = 0
  const put = Effect.suspend(() => {
    const sentAt = performance.now()
    const request = store.put(Buffer.from(`new/${puts++ % 10_000}`), value)
    return Effect.map(request, () => void latencies.push(performance.now() - sentAt))
  })
  const caller = Effect.repeat(put, { while: () => performance.now() < startedAt + roundMillis })
  const callers = Array.from({ length: callerCount }, () => caller)
  yield* Effect.all(callers, { concurrency: "unbounded", discard: true })
  const perSecond = (1000 * latencies.length) / (performance.now() - startedAt)
  latencies.sort((one, other) => one - other)
  const stats: WriteStats = {
    perSecond,
    p99Millis: latencies[Math.floor(latencies.length * 0.99)] ?? 0
  }
  return stats
})

const format = ({ p99Millis, perSecond }: WriteStats) =>
  `${perSecond.toFixed(0)} puts/s (p99 ${p99Millis.toFixed(0)} ms)`

const run = Effect.fnUntraced(function* (count: number) {
  const directory = yield* TemporaryDirectory.make("rewrite-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  const cluster = yield* Cluster.start({
    directory: join(directory, "data"),
    names: ["n1"],
    kekFile
  })
  const endpoint = cluster.endpointOf(yield* cluster.leader)
  const client = yield* Layer.build(
    SealogClient.layer({ endpoints: [Endpoint.format(endpoint)], deadline: "2 minutes" })
  )
  const store = Context.get(client, KvStore)
  const admin = Context.get(client, EncryptionAdmin)
  yield* load(store, count)
  yield* admin.enableStorageEnvelope
  yield* measureWrites(store)
  const before = yield* measureWrites(store)
  const startedAt = performance.now()
  yield* admin.rewrite
  const during = yield* measureWrites(store)
  const { rewrite: halfway } = yield* admin.readStatus
  yield* Effect.repeat(Effect.delay(admin.readStatus, 500), {
    until: ({ rewrite }) => rewrite?.endedIndex !== 0
  })
  const seconds = (performance.now() - startedAt) / 1000
  const ratio = (during.perSecond / before.perSecond).toFixed(2)
  yield* Effect.sync(() => {
    console.log(`before the rewrite ${format(before)}, during it ${format(during)}, ratio ${ratio}`)
    const underWrites = `${halfway?.seenCount} of them under writes`
    console.log(`${count} values rewritten in ${seconds.toFixed(0)} s, ${underWrites}`)
  })
}, Effect.scoped)

const command = Command.make(
  "bench:rewrite",
  {
    values: Flag.Int("values").pipe(
      Flag.withDefault(100_000),
      Flag.withDescription("Number of values, 1 KiB each, which are first written in plaintext")
    )
  },
  ({ values }) => run(Math.max(1, values))
)

ScriptCommand.runMain(command)
