/**
 * Under many large concurrent reads, every request is answered, the node's memory stays bounded, and the
 * leader keeps its leadership (SPEC §9).
 */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { answered } from "../../scripts/processes/Asking.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Link from "../nemesis/Link.ts"
import * as Proxy from "../nemesis/Proxy.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const requestCount = 600
const memoryBytesMax = 256 * Limits.mebibyte
const readersCount = 40
/** This many rows fill one page. */
const rowsCount = 1_000
const rowBytes = 4_000

/** Returns the peak resident memory of the process, in bytes. */
const peakMemoryOf = (pid: number): number =>
  1024 * Number(/^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1])

/**
 * V8 lets hundreds of MiB of dead buffers pile up before it collects them, and the amount depends on the
 * machine's load. With prompt collections, the peak shows the memory that the node holds.
 */
const collector = `let held = 0
setInterval(() => {
  if (process.memoryUsage().arrayBuffers < held + ${16 * Limits.mebibyte}) return
  gc()
  held = process.memoryUsage().arrayBuffers
}, 5).unref()`
const collectingPromptly = {
  environment: {
    NODE_OPTIONS: `--expose-gc --import=data:text/javascript,${encodeURIComponent(collector)}`
  }
}

const connect = ({ listen }: ProcessCluster.Place) => PlainClient.connect(Endpoint.parse(listen)!)

describe("a node under many large reads", () => {
  it.live("returns 600 values of 1 MiB to one client, in bounded memory", () =>
    Effect.gen(function* () {
      const node = yield* Process.serve({ ...(yield* Process.fresh), launch: collectingPromptly })
      const proxy = yield* Proxy.open({ target: node.endpoint, random: () => 0 })
      const client = yield* PlainClient.connect(proxy.address)
      const other = yield* PlainClient.connect(node.endpoint)
      yield* client.put("large", new Uint8Array(Limits.valueBytesMax))
      proxy.set(Link.joined({ toClient: Link.hold }))
      const start = Effect.forkChild({ startImmediately: true })
      const reads = yield* Effect.forEach(Array.from({ length: requestCount }), () =>
        start(Effect.map(client.get("large"), (entry) => entry?.value.length))
      )
      // The client takes no answer until the node has received all its requests. A node without a limit
      // has built all answers by the time it answers a later read.
      yield* start(client.put("sent", "all"))
      yield* answered(other.get("sent"))
      yield* other.get("large")
      assert.isBelow(peakMemoryOf(node.pid), memoryBytesMax)
      proxy.set(Link.joined())
      const sizes = yield* Fiber.joinAll(reads)
      assert.isTrue(sizes.every((size) => size === Limits.valueBytesMax))
      assert.isBelow(peakMemoryOf(node.pid), memoryBytesMax)
    })
  )

  it.live("keeps its leadership while forty clients read pages of 4 MiB", () =>
    Effect.gen(function* () {
      const places = yield* ProcessCluster.places(3)
      yield* ProcessCluster.bootstrap(places)
      const clients = yield* Effect.forEach(places, connect)
      const writer = clients[0]!
      yield* Effect.forEach(
        Array.from({ length: rowsCount }, (_, at) => `key ${at}`),
        (key) => writer.put(key, new Uint8Array(rowBytes)),
        { concurrency: 100, discard: true }
      )
      const before = yield* Effect.forEach(clients, ({ call }) => call("AdminStatus"))
      const leading = places[before.findIndex(({ role }) => role === "Leader")]
      assert.isDefined(leading)
      const readers = yield* Effect.forEach(Array.from({ length: readersCount }), () =>
        connect(leading!)
      )
      const span = { _tag: "Prefix", prefix: Buffer.from("key") } as const
      const pages = yield* Effect.forEach(
        readers,
        ({ range }) =>
          Effect.map(range({ span, limit: rowsCount }), ({ entries }) => entries.length),
        { concurrency: "unbounded" }
      )
      assert.deepStrictEqual(new Set(pages), new Set([rowsCount]))
      const after = yield* Effect.forEach(clients, ({ call }) => call("AdminStatus"))
      assert.deepStrictEqual(
        after.map(({ term }) => term),
        before.map(({ term }) => term)
      )
    })
  )
})
