/** The program with the callers of `Everyday`. It takes an endpoint, the library and an access file. */
import { readFileSync } from "node:fs"
import { registerHooks } from "node:module"
import { pathToFileURL } from "node:url"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { RateLimiterStore } from "effect/persistence/RateLimiter"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import type * as Library from "../../src/client.ts"
import { seededNumbers } from "../../test/support/SeededNumbers.ts"
import * as AskedProcess from "../AskedProcess.ts"
import * as Callers from "./Callers.ts"
import type { Load } from "./Everyday.ts"

const [endpoint, path, accessFile] = process.argv.slice(2) as [string, string, string]
const access = accessFile === "" ? undefined : Redacted.make(readFileSync(accessFile, "utf8"))
// Effect is a peer dependency, so the library of another checkout must use this program's copy.
registerHooks({
  resolve: (name, context, next) =>
    next(name, /^@?effect\b/.test(name) ? { ...context, parentURL: import.meta.url } : context)
})
const library: typeof Library = await import(pathToFileURL(path).href)
const { Kv, KvCompare, KvOperation, KvStore, KvValues } = library
const { LeaseId, Leases, SealogClient, SealogRateLimiterStore } = library

const { keyCount, valueBytes } = Callers
const numbers = seededNumbers(1)
const text = "Z".repeat(valueBytes)
const value = Buffer.from(text)
const keyAt = (at: number) => Buffer.from(`key-${String(at).padStart(5, "0")}`)
const coldKeyAt = (at: number) => Buffer.from(`old-${String(at).padStart(6, "0")}`)
const anyKey = () => keyAt(numbers.below(keyCount))
const ownKey = (caller: number) => `${caller}-${numbers.below(100)}`
const window = { tokens: 1, refillRate: Duration.minutes(1), limit: 1e6 }

type Client = Record<
  Exclude<Load["call"], "http-get" | `${string}-listing`>,
  (caller: number, load: Load) => Callers.Call
>

const connect = Effect.gen(function* () {
  const layer = Layer.provideMerge(
    SealogRateLimiterStore.layer(),
    SealogClient.layer({ endpoints: [endpoint], access })
  )
  const context = yield* Layer.build(layer)
  const store = Context.get(context, KvStore)
  const leases = Context.get(context, Leases)
  const withStore = Effect.provideService(KvStore, store)
  const view = yield* withStore(
    KvValues.make({
      prefix: "doc/",
      value: Schema.Struct({ count: Schema.Int, text: Schema.String })
    })
  )
  const increment = (key: string) =>
    view.upsert(key, (old) => ({ count: (old?.count ?? 0) + 1, text }))
  const put = () => store.put(anyKey(), value)
  const ttl = () => withStore(Kv.put(`ttl/${anyKey()}`, value, { ttl: "1 hour" }))
  const rangeOf = (keyOf: typeof keyAt, count: number) => {
    const first = numbers.below(count - 100)
    return store.range({
      span: { _tag: "Between", from: keyOf(first), until: keyOf(first + 100) },
      limit: 100
    })
  }
  const client: Client = {
    fill: Effect.fnUntraced(function* (caller, { callers }) {
      for (let at = caller; at < keyCount; at += callers) yield* store.put(keyAt(at), value)
    }),
    "fill-cold": Effect.fnUntraced(function* (caller, { callers, coldKeyCount }) {
      for (let first = 100 * caller; first < coldKeyCount!; first += 100 * callers) {
        const onSuccess = Array.from({ length: 100 }, (_, at) =>
          KvOperation.put(coldKeyAt(first + at), value)
        )
        yield* store.txn({ compares: [], onSuccess, onFailure: [] })
      }
    }),
    put,
    ttl,
    "some-ttl": () => (numbers.below(20) === 0 ? ttl() : put()),
    get: () => store.get(anyKey()),
    "get-expiry": () => store.get(anyKey(), { withExpiry: true }),
    modify: (caller) => increment(ownKey(caller)),
    contended: () => increment("one"),
    limiter: (caller) =>
      Context.get(context, RateLimiterStore).fixedWindow({ key: ownKey(caller), ...window }),
    lease: Effect.fnUntraced(function* (caller) {
      const leaseId = yield* LeaseId.random
      yield* leases.grant({ leaseId, ttlMillis: 60_000 })
      yield* store.put(Buffer.from(`held/${caller}`), value, { lease: leaseId })
      yield* leases.revoke(leaseId)
    }),
    "txn-get": () => {
      const key = anyKey()
      return store.txn({
        compares: [KvCompare.exists(key)],
        onSuccess: [KvOperation.put(key, value)],
        onFailure: [KvOperation.get(key)]
      })
    },
    mixed: (caller, load) => client[numbers.below(2) === 0 ? "put" : "txn-get"](caller, load),
    "txn-read": () => {
      // Each key is from another quarter, because a transaction may not repeat a key.
      const keyIn = (quarter: number) =>
        keyAt(quarter * (keyCount / 4) + numbers.below(keyCount / 4))
      const onSuccess = [0, 1, 2, 3].map((quarter) => KvOperation.get(keyIn(quarter)))
      return store.txn({ compares: [], onSuccess, onFailure: [] })
    },
    range: () => rangeOf(keyAt, keyCount),
    "range-cold": (_, { coldKeyCount }) => rangeOf(coldKeyAt, coldKeyCount!)
  }
  return client
})

const clients: Array<Client> = []
const run = Effect.fnUntraced(function* (load: Load) {
  const { callers, connections, pauseMillis, seconds } = load
  const count = connections === "own" ? callers : 1
  while (clients.length < count) clients.push(yield* connect)
  const call = Array.from({ length: callers }, (_, at) =>
    Effect.suspend(() => clients[at % count]![load.call as keyof Client](at, load))
  )
  return yield* Callers.runFor(seconds, { callers, call, pauseMillis })
})

await AskedProcess.serve((line) => run(JSON.parse(line))).pipe(Effect.scoped, Effect.runPromise)
