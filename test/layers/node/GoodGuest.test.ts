/** The contract between every kind of embedded node and its host: clock, threads and memory. */
import { mkdtempSync, rmSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { keptPorts } from "../../../scripts/processes/KeptPort.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import {
  KekProviderFile,
  Kv,
  KvOperation,
  KvSpan,
  KvStore,
  Member,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Replica,
  Sealog,
  Watch
} from "../../../src/index.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { KekProvider } from "../../../src/services/encryption/KekProvider.ts"
import * as CounterMachine from "../../support/CounterMachine.ts"
import * as Host from "../../support/Host.ts"
import { kek } from "../../support/MemoryNode.ts"

type Services = Sealog.Services | Sealog.Store

interface Kind {
  readonly kind: string
  readonly layer: (
    directory: string,
    beginSealed: boolean
  ) => Layer.Layer<Services, unknown, KekProvider>
  /** What version 1.4.0 sets on a test clock in that many idle minutes. */
  readonly released: { readonly minutes: number; readonly timers: number }
  /** What an idle node may hold, and its file calls in 2 s, apart from the watch on the KEK file. */
  readonly budget: {
    readonly timers: number
    readonly descriptors: number
    readonly fileCalls: number
  }
}

const nodeName = NodeName.make("n1")

const kinds: ReadonlyArray<Kind> = [
  {
    kind: "a node in memory",
    layer: (_, beginSealed) =>
      Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed }),
    released: { minutes: 720, timers: 93 },
    budget: { timers: 0, descriptors: 0, fileCalls: 0 }
  },
  {
    kind: "a node on disk",
    layer: (directory, beginSealed) => Sealog.layerKv({ directory, nodeName, beginSealed }),
    released: { minutes: 720, timers: 94 },
    budget: { timers: 2, descriptors: 10, fileCalls: 2 }
  },
  {
    kind: "a member",
    layer: (directory, beginSealed) => Member.layerKv({ directory, nodeName, beginSealed }),
    released: { minutes: 1, timers: 2_227 },
    budget: { timers: 3, descriptors: 11, fileCalls: 3 }
  },
  {
    kind: "a log in a database",
    layer: (_, isSealed) =>
      Layer.provide(
        SharedNode.layerKv(isSealed ? { sealing: "required" } : {}),
        SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
      ),
    released: { minutes: 60, timers: 451 },
    budget: { timers: 0, descriptors: 0, fileCalls: 0 }
  }
]

/** Opens an encrypted node with a provider of its own, and writes a key. */
const openOn = Effect.fnUntraced(function* ({ layer }: Kind, host: Host.Host, path: string) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const node = layer(mkdtempSync(join(host.root, "node")), true).pipe(
    Layer.provideMerge(KekProviderFile.layer({ path })),
    Layer.provide(host.layer)
  )
  const services = yield* Layer.buildWithScope(node, scope)
  const run = Effect.provideContext(services)
  yield* run(Kv.put("key", "value"))
  const { read } = Context.get(services, NodeStatus)
  const findings = () => read().restartRisks?.map(({ reason }) => reason) ?? []
  return { run, findings, close: Scope.close(scope, Exit.void) }
})

/** Returns every object inside a result, lists and bytes included. */
const partsOf = (result: unknown): Array<object> =>
  typeof result !== "object" || result === null
    ? []
    : [result, ...(result instanceof Uint8Array ? [] : Object.values(result).flatMap(partsOf))]

/** Repeats a call, and expects results that share nothing with each other or with the store. */
const expectOwn = Effect.fnUntraced(function* <E, R>(
  name: string,
  call: Effect.Effect<unknown, E, R>
) {
  const [first, second] = yield* Effect.all([call, call], { concurrency: 2 })
  const bytesIn = (result: unknown) => partsOf(result).filter((part) => part instanceof Uint8Array)
  const textOf = (result: unknown) => Buffer.concat(bytesIn(result)).toString()
  const expected = textOf(first)
  expect(expected, name).not.toBe("")
  const buffers = new Set(bytesIn(first).map(({ buffer }) => buffer))
  for (const buffer of buffers) {
    const views = bytesIn(first).filter((bytes) => bytes.buffer === buffer)
    const spareBytes = buffer.byteLength - Buffer.concat(views).length
    expect(spareBytes, `${name}: bytes beside the result and its header`).toBeLessThan(48)
    new Uint8Array(buffer).fill(0)
  }
  const others = new Set(partsOf(second))
  expect(
    partsOf(first).some((part) => others.has(part)),
    `${name}: shared objects`
  ).toBe(false)
  expect([textOf(second), textOf(yield* call)], name).toEqual([expected, expected])
})

/** The sizes lie on V8's heap, in Node's pool, and in a buffer of their own. */
const expectOwnResults = Effect.gen(function* () {
  const [store, watch] = [yield* KvStore, yield* Watch]
  const sessionId = "1".repeat(32) as SessionId
  yield* Effect.all([watch.keep({}), store.openSession(sessionId)])
  for (const [at, size] of [10, 1_000, Buffer.poolSize].entries()) {
    const key = `${size}/a`
    const span = KvSpan.prefix(`${size}/`)
    const { revision: from } = yield* Kv.put(key, "s".repeat(size))
    yield* Effect.all([Kv.put(`${key}b`, "b", { ttl: "1 hour" }), Kv.put(`${key}c`, "c")])
    yield* store.delete(Buffer.from(`${key}c`))
    const reading = { compares: [], onSuccess: [KvOperation.get(key)], onFailure: [] }
    const writing = { ...reading, onSuccess: [...reading.onSuccess, KvOperation.put("x", "y")] }
    const calls: Record<string, Effect.Effect<unknown, unknown>> = {
      watch: Stream.runCollect(Stream.take(watch.changes({ span, from }), 4)),
      get: store.get(Buffer.from(key)),
      range: store.range({ span, limit: 1 }),
      "range with expiry": store.range({ span, limit: 2, withExpiry: true, reverse: true }),
      "reading transaction": store.txn(reading),
      "writing transaction": store.txn(writing),
      "expiring transaction": store.txnExpiring!(writing),
      "retried transaction": store.txn({ ...writing, session: { sessionId, sequence: at + 1 } })
    }
    for (const [name, call] of Object.entries(calls))
      yield* expectOwn(`${name}, ${size} bytes`, call)
  }
})

describe.each(kinds)("$kind", (kind) => {
  const open = (host: Host.Host, path: string) => openOn(kind, host, path)

  it.effect("sets at most twice as many timers on a test clock as version 1.4.0", () =>
    Effect.gen(function* () {
      const host = yield* Host.make
      yield* open(host, host.mount.write("kek"))
      const { minutes, timers } = kind.released
      yield* Host.passSeconds(1)
      const { clockTimers, kekReads } = yield* host.costOf(Host.passClockMinutes(minutes))
      expect(clockTimers).toBeLessThanOrEqual(2 * timers)
      expect(kekReads).toBe(0)
    })
  )

  it.effect(
    "keeps to its budget of real timers, descriptors and file calls, and returns them all",
    () =>
      Effect.gen(function* () {
        const host = yield* Host.make
        const path = host.mount.write("kek")
        const measure = Effect.map(
          Effect.andThen(Host.passSeconds(2), host.costOf(Host.passSeconds(10))),
          ({ fileCalls }) => ({ ...Host.held(), fileCalls: fileCalls / 5 })
        )
        // The first node pays for what all nodes share.
        const first = yield* open(host, path)
        const before = yield* measure
        const second = yield* open(host, path)
        const during = yield* measure
        const after = yield* Effect.andThen(second.close, measure)
        for (const name of ["timers", "descriptors", "fileCalls"] as const) {
          expect.soft(during[name] - before[name], name).toBeLessThanOrEqual(kind.budget[name])
          expect.soft(after[name], name).toBeLessThanOrEqual(before[name])
        }
        expect(yield* Effect.andThen(first.close, measure)).toMatchObject({
          timers: 0,
          fileCalls: 0
        })
      })
  )

  it.effect("shares the reads and the warning of a KEK file, but keeps its own finding", () =>
    Effect.gen(function* () {
      const host = yield* Host.make
      const path = host.mount.write("kek")
      const first = yield* open(host, path)
      yield* Host.passSeconds(1)
      const second = yield* open(host, `${host.mount.folder}/./kek`)
      expect(yield* host.costOf(Host.passSeconds(10))).toMatchObject({ kekReads: 5 })
      const third = yield* open(host, host.mount.write("kek"))
      yield* Host.passSeconds(10)
      expect([first, second, third].map((node) => node.findings())).toEqual([["kek"], ["kek"], []])
      for (const count of [1, 2]) {
        rmSync(path)
        yield* Host.passSeconds(10)
        expect(host.lines.of("KekFileUnreadable")).toHaveLength(count)
        host.mount.write("kek")
        yield* Host.passSeconds(10)
      }
    })
  )

  it.effect(
    "takes one thread for all KEK files that hang, warns once, and still writes, starts and closes",
    () =>
      Effect.gen(function* () {
        const host = yield* Host.make
        const { lines, mount } = host
        const first = yield* open(host, mount.write("a"))
        const second = yield* open(host, mount.write("b"))
        mount.stopped.add("a").add("b")
        yield* Host.passSeconds(20)
        expect(mount.hanging).toHaveLength(1)
        yield* first.run(Kv.put("a", "1"))
        yield* Effect.all([first.close, second.close])
        const third = yield* open(host, mount.write("c"))
        yield* third.run(KekProvider.use(({ load, peek }) => Effect.all([load, peek!])))
        expect(yield* host.costOf(Host.passSeconds(20))).toMatchObject({ kekReads: 0 })
        expect(lines.of("KekFileUnreadable")).toMatchObject([
          { detail: expect.stringMatching(/\/a: a read hangs.*mount.*thread pool/) }
        ])
        mount.write("c")
        mount.resume()
        expect(yield* host.costOf(Host.passSeconds(0))).toMatchObject({ kekReads: 1 })
        yield* Host.passSeconds(10)
        expect(third.findings()).toEqual(["kek"])
      })
  )

  it.live.each([false, true])(
    "returns results that belong to the program (encrypted: %s)",
    (isSealed) =>
      Effect.flatMap(TemporaryDirectory.make("guest"), (directory) =>
        Effect.provide(expectOwnResults, Layer.provide(kind.layer(directory, isSealed), kek()))
      )
  )
})

it.effect("a KEK file whose every read hangs for a while gets one warning", () =>
  Effect.gen(function* () {
    const host = yield* Host.make
    yield* openOn(kinds[0]!, host, host.mount.write("kek"))
    for (let round = 0; round < 3; round++) {
      host.mount.stopped.add("kek")
      yield* Host.passSeconds(10)
      host.mount.resume()
    }
    expect(host.lines.of("KekFileUnreadable")).toHaveLength(1)
  })
)

it.live("a client returns results that belong to the program", () =>
  Effect.gen(function* () {
    const directory = yield* TemporaryDirectory.make("guest")
    const listen = `127.0.0.1:${(yield* keptPorts(1))[0]}`
    yield* Layer.build(Layer.provide(Member.layerKv({ directory, nodeName, listen }), kek()))
    yield* Effect.provide(expectOwnResults, SealogClient.layer({ endpoints: [listen] }))
  })
)

it.live("the answers of a program's own state machine belong to the program", () =>
  Effect.gen(function* () {
    const { propose, read } = yield* Replica
    yield* expectOwn("request", propose(Buffer.from("0")))
    yield* expectOwn("query", read(new Uint8Array()))
  }).pipe(
    Effect.provide(Sealog.layerMemory({ disk: new MemoryDisk(), nodeName })),
    Effect.provide([CounterMachine.layer, kek()])
  )
)

it.effect("a long page returns the right values, and no small value retains over 64 KiB", () =>
  Effect.gen(function* () {
    const values = Array.from({ length: 100 }, (_, at) => Buffer.alloc(37 * at, at))
    yield* Kv.txn({ onSuccess: values.map((value, at) => KvOperation.put(`${100 + at}`, value)) })
    const { entries } = yield* (yield* KvStore).range({ span: KvSpan.prefix("1"), limit: 100 })
    expect(values.filter((value, at) => !value.equals(entries[at]!.value))).toEqual([])
    expect(Math.max(...entries.map(({ value }) => value.buffer.byteLength))).toBeLessThanOrEqual(
      65_536
    )
  }).pipe(Effect.provide(Layer.provide(kinds[0]!.layer("", false), kek())))
)
