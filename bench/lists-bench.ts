/**
 * `node bench/lists-bench.ts --keys 10000`: compares descending pages with ascending pages. With `--beside`,
 * it also compares pages, gets and reading transactions with those of another version.
 *
 * The nodes run in this process, so that no network hides a difference. Each page starts at a random key.
 * The sides take turns call by call, and the result is the median of each side.
 */
import { randomBytes, randomInt } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import * as Context from "effect/Context"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Random from "effect/Random"
import * as References from "effect/References"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Own from "../src/index.ts"

interface Options {
  readonly keyCount: number
  readonly valueBytes: number
  readonly isInMemory: boolean
  readonly beginSealed: boolean
}

interface Side {
  readonly name: string
  readonly store: Own.KvStore["Service"]
  readonly reverse?: boolean
}

/** One call of a side at a key. It must return `keyCount` keys. */
interface Read {
  readonly name: string
  readonly keyCount: number
  readonly call: (side: Side, key: Uint8Array) => Effect.Effect<number, Error>
}

const span = Own.KvSpan.prefix("event/")
const keyOf = (at: number): Buffer => Buffer.from(`event/${1e9 + at}`)

const pageOf = (limit: number): Read => ({
  name: `page of ${limit}`,
  keyCount: limit,
  call: ({ reverse, store }, continuation) =>
    Effect.map(store.range({ span, limit, continuation, reverse }), ({ entries }) => entries.length)
})

const singleReads: ReadonlyArray<Read> = [
  {
    name: "get of 1",
    keyCount: 1,
    call: ({ store }, key) => Effect.map(store.get(key), (found) => (found ? 1 : 0))
  },
  {
    name: "transaction of 1",
    keyCount: 1,
    call: ({ store }, key) =>
      Effect.map(
        store.txn({ compares: [], onSuccess: [{ _tag: "Get", key }], onFailure: [] }),
        ({ results }) => results.length
      )
  }
]

/** Fills a node and restarts it, so that every key comes from the file. */
const open = Effect.fnUntraced(function* (build: typeof Own, options: Options) {
  const { beginSealed, isInMemory, keyCount, valueBytes } = options
  const value = Buffer.alloc(valueBytes, 0x5a)
  const root = yield* Effect.acquireRelease(
    Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-lists-"))),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  const [directory, path] = [join(root, "data"), join(root, "kek")]
  writeFileSync(path, randomBytes(32), { mode: 0o600 })
  const common = { nodeName: build.NodeName.make("n1"), beginSealed }
  const layer = isInMemory
    ? build.Sealog.layerKvMemory({ ...common, disk: new build.MemoryDisk() })
    : build.Sealog.layerKv({ ...common, directory })
  const node = layer.pipe(
    Layer.provide([
      build.KekProviderFile.layer({ path }),
      Layer.succeed(References.MinimumLogLevel, "Error")
    ])
  )
  const store = (batch: number) =>
    build.Kv.txn({
      onSuccess: Array.from({ length: 10 }, (_, at) =>
        build.KvOperation.put(keyOf(10 * batch + at), value)
      )
    })
  yield* Effect.gen(function* () {
    yield* (yield* build.ClusterAdmin).raiseLevel
    yield* Effect.forEach(Array(keyCount / 10).keys(), store, { concurrency: 32, discard: true })
  }).pipe(Effect.provide(node))
  return Context.get(yield* Layer.build(node), build.KvStore)
})

/** Returns each side's median in microseconds. The first half of the turns warms up. */
const measure = Effect.fnUntraced(function* (
  sides: ReadonlyArray<Side>,
  { keyCount }: Options,
  { call, keyCount: limit }: Read
) {
  const turnCount = Math.min(2_000, 100_000 / limit)
  const micros = sides.map((): Array<number> => [])
  for (let turn = -turnCount; turn < turnCount; turn++) {
    // A fixed order would favour the side that follows its own build.
    for (const at of yield* Random.shuffle(sides.keys())) {
      const key = keyOf(randomInt(limit, keyCount - limit))
      const startMillis = performance.now()
      const count = yield* call(sides[at]!, key)
      if (turn >= 0) micros[at]!.push(1_000 * (performance.now() - startMillis))
      if (count !== limit) throw new Error("a read returned too few keys")
    }
  }
  return micros.map((times) => times.sort((a, b) => a - b)[turnCount / 2]!)
})

const run = Effect.fnUntraced(function* (options: Options, beside: Option.Option<string>) {
  const store = yield* open(Own, options)
  const sides: Array<Side> = [
    { name: "ascending", store },
    { name: "descending", store, reverse: true }
  ]
  if (Option.isSome(beside)) {
    const build = yield* Effect.promise(() => import(pathToFileURL(beside.value).href))
    const other = { name: "other build", store: yield* open(build, options) }
    // Each build gets two turns, so that their caches are equally warm.
    sides.push(other, { ...other, name: "again" })
  }
  // A page ends at 4 MiB.
  const pages = [20, 1_000].filter((limit) => limit * options.valueBytes <= 4e6).map(pageOf)
  for (const read of Option.isSome(beside) ? [...pages, ...singleReads] : pages) {
    const medians = yield* measure(sides, options, read)
    const cells = medians.map(
      (median, at) =>
        `${sides[at]!.name} ${median.toFixed(0)} µs (${(median / medians[0]!).toFixed(2)})`
    )
    console.log(
      `${options.beginSealed ? "encrypted" : "plaintext"}, ${read.name} of ${options.keyCount} keys: ${cells.join(", ")}`
    )
  }
}, Effect.scoped)

const command = Command.make(
  "lists-bench",
  {
    keys: Flag.Int("keys").pipe(
      Flag.withDefault(10_000),
      Flag.withDescription("Rounded up to thousands; at least 3,000")
    ),
    valueBytes: Flag.Int("value-bytes").pipe(
      Flag.withDefault(100),
      Flag.withDescription("The size of each value; at most 100,000")
    ),
    isInMemory: Flag.Boolean("memory").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Use nodes in memory")
    ),
    beside: Flag.String("beside").pipe(
      Flag.withDescription(
        "The src/index.ts of another version, which must resolve to the same node_modules"
      ),
      Flag.optional
    )
  },
  ({ beside, keys, ...options }) => {
    const keyCount = 1_000 * Math.max(3, Math.ceil(keys / 1_000))
    return Effect.forEach(
      [false, true],
      (beginSealed) => run({ ...options, keyCount, beginSealed }, beside),
      {
        discard: true
      }
    )
  }
)

ScriptCommand.runMain(command)
