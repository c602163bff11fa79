/** The calls of a run with expiry. They use the shipped client, which sends small calls in frames. */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation, KvSpan } from "../../../src/layers/library/values/KvParts.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import type { World } from "../World.ts"
import { deletedKey, type Lifetimes, type Version } from "./Lifetimes.ts"
import type { WallClocks } from "./WallClocks.ts"

export interface Parts {
  readonly world: World
  readonly clocks: WallClocks
  readonly lifetimes: Lifetimes
}

export const ttlMillisMax = 5_000
const keys = Array.from({ length: 10 }, (_, at) => `k${at}`)
const kinds = [
  "ttl",
  "ttl",
  "ttl",
  "put",
  "delete",
  "get",
  "framed",
  "range",
  "query",
  "txn"
] as const
type Kind = (typeof kinds)[number]

export const put = Effect.fnUntraced(function* (parts: Parts, key: string, ttl?: number) {
  const startMillis = parts.clocks.trueMillis
  const { revision } = yield* Kv.put(key, "value 1", { ttl })
  parts.lifetimes.written({ key, revision }, startMillis, ttl)
})

/** Puts keys that are overdue already, so that the sweep reaches the callers' keys late. */
export const addBacklog = ({ clocks }: Parts) => {
  const expiresAt = Math.floor(clocks.trueMillis) - 60_000
  const onSuccess = Array.from({ length: 60 }, (_, at) =>
    KvOperation.put(`backlog${at}`, "value 3", { expiresAt })
  )
  return Effect.ignore(Kv.txn({ onSuccess }))
}

const call = Effect.fnUntraced(function* (parts: Parts, name: string, kind: Kind) {
  const { clocks, lifetimes, world } = parts
  const { below } = world.sim.numbers
  const store = yield* KvStore
  const key = world.pick(keys)!
  const stale = kind !== "query" && kind !== "txn" && below(2) === 0
  const judges = kind === "txn" || kind === "query" ? world.names : [name]
  const startMillis = clocks.trueMillis
  const see = (version: Version) => {
    world.findings.reach(stale ? `stale ${kind}` : kind)
    lifetimes.seen(version, { startMillis, judges, isStale: stale })
  }
  const miss = (name: string) => stale || lifetimes.missed(name, startMillis)
  if (kind === "ttl") yield* put(parts, key, 1_000 + below(ttlMillisMax - 1_000))
  else if (kind === "put") yield* put(parts, key)
  else if (kind === "delete") yield* store.delete(Buffer.from(deletedKey))
  else if (kind === "range") {
    const { entries } = yield* store.range({ span: KvSpan.prefix("k"), limit: 20, stale })
    for (const entry of entries) see(entry)
    const found = entries.map((entry) => Buffer.from(entry.key).toString())
    for (const other of keys) if (!found.includes(other)) miss(other)
  } else if (kind === "get" || kind === "framed") {
    const stored = yield* store.get(Buffer.from(key), { stale, withExpiry: kind === "get" })
    if (stored !== undefined) see({ ...stored, key })
    else miss(key)
  } else {
    const ttl = world.pick([undefined, ttlMillisMax])
    const writes = kind === "txn" ? [KvOperation.put("other", "value 2", { ttl })] : []
    const onSuccess = [KvOperation.get(key), ...writes]
    const { results } = yield* Kv.txn({ compares: [KvCompare.exists(key)], onSuccess })
    if (results[0]?._tag === "Found") see({ ...results[0].found, key })
    else miss(key)
  }
})

/** Calls one node until the run is over. A call that waits for the sweep does not hold up the next one. */
export const run = Effect.fnUntraced(function* (parts: Parts, name: string) {
  const { world } = parts
  const way = yield* world.rpc.wayTo([name])
  const transport = Layer.succeed(ClientTransport, { way, deadlineMillis: 3_000 })
  const client = yield* Layer.build(Layer.provide(Layer.fresh(KvStoreClient.layer), transport))
  while (!world.isOver) {
    yield* call(parts, name, world.pick(kinds)!).pipe(
      Effect.provideService(KvStore, Context.get(client, KvStore)),
      Effect.catchDefect((defect) =>
        Effect.sync(() => world.findings.violated("run", Cause.pretty(Cause.die(defect))))
      ),
      Effect.ignore,
      Effect.forkChild
    )
    yield* Effect.sleep(world.sim.numbers.below(250 * world.program.founders))
  }
}, Effect.scoped)
