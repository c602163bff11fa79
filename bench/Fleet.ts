/**
 * Many instances of one service share an access file and three nodes (SPEC §7). 500 instances stay. Ten more
 * start each second, write once, and disappear without closing their session. No write may fail.
 */
import { readFileSync } from "node:fs"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import * as Limits from "../src/domain/Limits.ts"
import * as AccessFile from "../src/domain/membership/access/AccessFile.ts"
import * as Endpoints from "../src/layers/client/Endpoints.ts"
import * as KeyWrites from "../src/layers/client/KeyWrites.ts"
import * as SealogClient from "../src/layers/client/SealogClient.ts"
import { KvStore } from "../src/services/store/KvStore.ts"
import * as SealogCluster from "./cluster/SealogCluster.ts"

const liveCount = 500
const newPerSecond = 10
/** Each live instance begins with this many writes at once, which need several sessions. */
const burstCount = 150
/** Every fifth instance rests for so long that the leader ends its session. */
const pauseMillisOf = (instance: number) => (instance % 5 === 0 ? 90_000 : 10_000)
const key = Buffer.from("key")
const value = Buffer.alloc(100)

const numbered = (length: number) => Array.from({ length }, (_, at) => at)

/** The connection closes before the writer does, so the session stays open, as after a kill. */
export const writeAndVanish = Effect.fnUntraced(function* (credentials: AccessFile.AccessFile) {
  const outer = yield* Effect.scope
  yield* Effect.gen(function* () {
    const way = yield* Endpoints.make(credentials.endpoints, { credentials })
    const options = { deadlineMillis: Limits.retryMillisDefault, isPatient: true }
    yield* (yield* Scope.provide(KeyWrites.make(way, options), outer)).put(key, value)
  }).pipe(Effect.scoped)
}, Effect.scoped)

export const run = Effect.fnUntraced(function* (seconds: number) {
  const cluster = yield* SealogCluster.start("members over TLS")
  const file = readFileSync(yield* cluster.addWriter("web"))
  const stores = yield* Effect.forEach(
    numbered(liveCount),
    Effect.fnUntraced(function* () {
      const client = yield* Layer.build(SealogClient.layer({ access: Redacted.make(String(file)) }))
      const store = Context.get(client, KvStore)
      yield* Effect.forEach(numbered(burstCount), () => store.put(key, value), {
        concurrency: "unbounded"
      })
      return store
    }),
    { concurrency: 4 }
  )
  console.log(`${liveCount} instances have started`)
  const first = yield* stores[0]!.put(key, value)
  const millis = { live: [] as Array<number>, new: [] as Array<number> }
  const failures: Array<string> = []
  const writeAt = (atMillis: number, times: Array<number>, write: Effect.Effect<unknown, Error>) =>
    Effect.suspend(() => {
      const startedAt = performance.now()
      return Effect.match(write, {
        onSuccess: () => times.push(performance.now() - startedAt),
        onFailure: ({ message }) => failures.push(message)
      })
    }).pipe(Effect.delay(atMillis), Effect.forkChild)
  const writes = numbered(seconds * newPerSecond).map((at) =>
    writeAt((at * 1_000) / newPerSecond, millis.new, writeAndVanish(AccessFile.parse(file)!))
  )
  for (const [instance, store] of stores.entries()) {
    const pause = pauseMillisOf(instance)
    for (let at = (instance / liveCount) * pause; at < seconds * 1_000; at += pause) {
      writes.push(writeAt(at, millis.live, store.put(key, value)))
    }
  }
  yield* Fiber.joinAll(yield* Effect.all(writes))
  const appliedCount = (yield* stores[0]!.put(key, value)).revision - first.revision - 1
  for (const [kind, times] of Object.entries(millis)) {
    times.sort((one, other) => one - other)
    const [median, p99, most] = [0.5, 0.99, 1].map((part) =>
      times[Math.ceil(part * times.length) - 1]?.toFixed(0)
    )
    console.log(
      `${kind} instances: ${times.length} writes, median ${median} ms, p99 ${p99} ms, at most ${most} ms`
    )
  }
  console.log(`${writes.length} writes, ${appliedCount} applied, ${failures.length} failed`)
  if (failures.length > 0 || appliedCount !== writes.length) {
    return yield* Effect.fail(new Error(failures[0] ?? "a write was not applied exactly once"))
  }
}, Effect.scoped)
