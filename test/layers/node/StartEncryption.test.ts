/** SPEC §17: a node that is given a KEK writes no plaintext, unless its program chose that. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { Scanner } from "../../../scripts/processes/Scanner.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { QuiescenceBarrier } from "../../../src/extend.ts"
import {
  defaultSettings,
  EncryptionAdmin,
  KekProvider,
  KekProviderNone,
  Kv,
  LeaseId,
  Leases,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { MemoryDatabase, MovableNode, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { LogLines } from "../../support/LogLines.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, orderRewrite } from "../../support/NodeCalls.ts"
import { stopAt } from "../procedures/Program.ts"

const nodeName = NodeName.make("n1")
const [name, value] = ["qzjxkvwp-name", "ytrmnbhg-value"]
const write = Kv.put(name, value)
const database = () => SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
const plaintextIn = (directory: string) => [
  ...new Scanner([name, value]).searchDirectory(directory),
  ...(readFileSync(join(directory, "NODE-KEY")).includes("PRIVATE KEY") ? ["NODE-KEY"] : [])
]

/** Starts the node with a KEK, runs `work`, and returns the node's status and its log lines. */
const session = Effect.fnUntraced(function* (node, work = Effect.void, provider = kek()) {
  const lines = new LogLines()
  const report = Effect.all({ status: NodeStatus.status, stored: Kv.getText(name) })
  const { status, stored } = yield* Effect.andThen(work, report).pipe(
    Effect.provide(node),
    Effect.provide([provider, Logger.layer([lines.logger])])
  )
  const warnings = lines.warnings.map(({ message }) => message)
  const steps = lines.all.flatMap(
    ({ message }) => /step \d of 6, (\w+)/.exec(`${message}`)?.[1] ?? []
  )
  return { ...status, stored, steps, warnings }
})

const finished = { phase: 2, unfinished: [], stored: value, warnings: [] }
const raised = { ...finished, warnings: [expect.stringContaining("raises the store to level 13")] }
const untouched = { phase: 0, stored: value, steps: [] }

const singleNodes = {
  Sealog: (options) => Sealog.layerKv({ nodeName, ...options }),
  Member: (options) => Member.layerKv({ nodeName, ...options }),
  MovableNode: (options) => Layer.provide(MovableNode.layerKv({ nodeName, ...options }), database())
}

/** A directory with one plaintext key. */
const plaintextStore = Effect.fnUntraced(function* (nodeOf, work = Effect.void) {
  const directory = yield* TemporaryDirectory.make("start-encryption")
  const node = (options = {}) => nodeOf({ directory, ...options })
  yield* session(node({ beginSealed: false }), Effect.andThen(write, work))
  expect(new Scanner([name]).searchDirectory(directory)).not.toEqual([])
  return { directory, node }
})

describe.each(Object.entries(singleNodes))("a single node with a KEK (layer: %s)", (_, nodeOf) => {
  it.live("begins encrypted, and needs no step at a later start", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("start-encryption")
      for (const work of [write, Effect.void]) {
        expect(yield* session(nodeOf({ directory }), work)).toMatchObject({
          ...finished,
          steps: []
        })
      }
      expect(plaintextIn(directory)).toEqual([])
    })
  )

  it.live("refuses the option `plaintext` of `open`, instead of encrypting", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("start-encryption")
      expect(yield* Effect.flip(session(nodeOf({ directory, plaintext: true })))).toMatchObject({
        setting: "beginSealed"
      })
      expect(readdirSync(directory)).toEqual([])
    })
  )

  it.live("refuses a plaintext store without a choice, and leaves it to beginSealed: false", () =>
    Effect.gen(function* () {
      const { node } = yield* plaintextStore(nodeOf)
      const refusal = yield* Effect.flip(session(node()))
      expect(refusal).toMatchObject({ _tag: "SettingRefused", setting: "beginSealed" })
      expect(refusal.message).toMatch(/Pass beginSealed: true to encrypt .* or false to keep/)
      const kept = { ...untouched, warnings: [] }
      expect(yield* session(node({ beginSealed: false }))).toMatchObject(kept)
      expect(yield* session(node(), Effect.void, KekProviderNone.layer)).toMatchObject(kept)
    })
  )

  it.live.each([1, 12])("encrypts a plaintext store of level %i with beginSealed: true", (level) =>
    Effect.gen(function* () {
      const { directory, node } = yield* Effect.provideService(
        plaintextStore(nodeOf),
        LevelLimit,
        level
      )
      const isClean = Effect.sync(() => expect(plaintextIn(directory)).toEqual([]))
      expect(yield* session(node({ beginSealed: true }), isClean)).toMatchObject({
        ...raised,
        steps: ["storageEnvelope", "dryRun", "cutover", "rewrite", "scrub", "audit"]
      })
    })
  )

  it.live.each(["dryRun", "rewrite", "scrub"])(
    "finishes an encryption that stopped before the step %s, unless beginSealed is false",
    (step) =>
      Effect.gen(function* () {
        const begin = stopAt(NodeProcedures.encryptEverything(), step)
        const { directory, node } = yield* plaintextStore(nodeOf, begin)
        const left = yield* session(node({ beginSealed: false }))
        expect(left).toMatchObject({ steps: [], unfinished: [{}] })
        expect(yield* session(node())).toMatchObject(finished)
        expect(plaintextIn(directory)).toEqual([])
      })
  )

  it.live.each([true, false])(
    "encrypts the names of an encrypted store of level 9 (encrypted from its start: %s)",
    (beginSealed) =>
      Effect.gen(function* () {
        const directory = yield* TemporaryDirectory.make("start-encryption")
        const encrypt = beginSealed ? Effect.void : Effect.andThen(enableStorage, cutOver)
        const old = session(nodeOf({ directory, beginSealed }), Effect.andThen(encrypt, write))
        yield* Effect.provideService(old, LevelLimit, 9)
        expect(new Scanner([name]).searchDirectory(directory)).not.toEqual([])
        const opened = yield* session(nodeOf({ directory, beginSealed: false }))
        expect(opened).toMatchObject({ level: 12, unfinished: [{}] })
        expect(yield* session(nodeOf({ directory }))).toMatchObject(raised)
        expect(plaintextIn(directory)).toEqual([])
      })
  )

  it.live("starts beside a foreign file, and takes no step during a later rotation", () =>
    Effect.gen(function* () {
      const { directory, node } = yield* plaintextStore(nodeOf)
      writeFileSync(join(directory, ".gitkeep"), "")
      const rotate = EncryptionAdmin.use((admin) =>
        Effect.andThen(admin.rotateDek({ purpose: "storage" }), orderRewrite)
      )
      const rotating = { ...finished, unfinished: [{ step: "compact" }] }
      expect(yield* session(node({ beginSealed: true }), rotate)).toMatchObject({
        ...rotating,
        warnings: [expect.stringContaining(".gitkeep")]
      })
      expect(yield* session(node({ beginSealed: true }))).toMatchObject({ ...rotating, steps: [] })
    })
  )
})

describe("a single node whose state is damaged", () => {
  const damaged = Effect.fnUntraced(function* (begin) {
    const other = "zzhbvnmq-other"
    const { directory, node } = yield* plaintextStore(
      singleNodes.Sealog,
      Effect.andThen(Kv.put(other, "1"), begin)
    )
    const path = join(directory, "state/0/data.mdb")
    writeFileSync(path, readFileSync(path, "latin1").replaceAll(other, "zzhbvnmq-otter"), "latin1")
    return node
  })

  it.live.each([
    ["plaintext", Effect.void],
    ["encrypted", Effect.andThen(enableStorage, cutOver)]
  ] as const)(
    "stops its copy, names the damage, and serves at each start (its log was %s)",
    ([, begin]) =>
      Effect.gen(function* () {
        const node = yield* damaged(begin)
        for (const _ of ["found by the copy", "known from the mark"]) {
          const status = yield* session(node({ beginSealed: true }), write)
          expect(status).toMatchObject({ phase: 2, stored: value, damage: {} })
          expect(status.warnings.join()).toMatch(/older plaintext is left.*damaged.*--skip-damaged/)
          expect(status.halted).toBeUndefined()
        }
      })
  )
})

it.live("a start does not finish an encryption that would take the store over its quota", () =>
  Effect.gen(function* () {
    const fill = Effect.forEach(Array(5_000).keys(), (at) => Kv.put(`k/${at}`, "v"), {
      concurrency: 500
    })
    const begin = Effect.all([fill, enableStorage, cutOver])
    const { node } = yield* plaintextStore(singleNodes.Sealog, begin)
    const { dataBytes } = yield* session(node({ beginSealed: false }))
    const settings = { storeBytesMax: Math.ceil(1.1 * dataBytes) }
    expect(yield* session(node({ settings }), write)).toMatchObject({
      unfinished: [{ step: "rewrite" }],
      warnings: [expect.stringContaining("quota")]
    })
  })
)

it.effect("a lease does not run while the start encrypts, because nothing can renew it", () =>
  Effect.gen(function* () {
    const disk = new MemoryDisk()
    const leaseId = LeaseId.make("1".repeat(32))
    const lease = Leases.use(({ grant }) => grant({ leaseId, ttlMillis: 3_000 }))
    const plain = Sealog.layerKvMemory({ disk, nodeName, beginSealed: false })
    yield* session(plain, Effect.andThen(lease, Kv.put(name, value, { lease: leaseId })))
    const slowBarrier = Layer.effect(
      QuiescenceBarrier,
      QuiescenceBarrier.useSync((barrier) => ({
        ...barrier,
        drained: Effect.delay(barrier.drained, "20 seconds")
      }))
    )
    const settings = { drainTimeout: "1 minute", cutoverTimeout: "2 minutes" }
    const node = Sealog.layerKvMemory({
      disk,
      nodeName,
      settings,
      beginSealed: true,
      parts: { barrier: slowBarrier }
    })
    const expires = Effect.gen(function* () {
      yield* Effect.sleep("2 seconds")
      expect(yield* Kv.getText(name)).toBe(value)
      yield* Effect.sleep("3 seconds")
    })
    expect(yield* inTime(session(node, expires))).toMatchObject({ phase: 2, stored: undefined })
  })
)

it.effect.each(Object.entries(singleNodes))(
  "a start on a disk encrypts under a stopped clock (layer: %s)",
  ([, nodeOf]) =>
    Effect.gen(function* () {
      const { node } = yield* plaintextStore(nodeOf)
      expect(yield* session(node({ beginSealed: true }))).toMatchObject(finished)
    })
)

it.live("a member opens its SOCKET only after it has encrypted its store", () =>
  Effect.gen(function* () {
    const { directory, node } = yield* plaintextStore(singleNodes.Member)
    const seen = new Set()
    const look = Logger.make(({ message }) => {
      if (/step \d of 6/.test(`${message}`)) seen.add(existsSync(join(directory, "SOCKET")))
    })
    const logged = Layer.provide(node({ beginSealed: true }), Logger.layer([look]))
    yield* session(
      logged,
      Effect.sync(() => expect(existsSync(join(directory, "SOCKET"))).toBe(true))
    )
    expect([...seen]).toEqual([false])
  })
)

describe("a single node without room", () => {
  const onFullDisk = Effect.fnUntraced(function* (begin) {
    const disk = new MemoryDisk()
    const node = (options = {}) => Sealog.layerKvMemory({ disk, nodeName, ...options })
    yield* session(node({ beginSealed: false }), Effect.andThen(write, begin))
    const { freeBytes } = disk
    disk.freeBytes = defaultSettings.freeBytesMin + 1024 * 1024
    return { node, makeRoom: () => Object.assign(disk, { freeBytes }) }
  })

  it.effect.each([
    ["has not begun", Effect.void, 0],
    ["has not reached the cutover", enableStorage, 1]
  ] as const)(
    "does not start if its encryption %s, and names the option that opens it",
    ([, begin, phase]) =>
      Effect.gen(function* () {
        const { makeRoom, node } = yield* onFullDisk(begin)
        const refusal = yield* Effect.flip(session(node({ beginSealed: true })))
        expect(refusal.message).toMatch(
          /^cannot encrypt the store: .* space.* Pass beginSealed: false/
        )
        expect(yield* session(node({ beginSealed: false }))).toMatchObject({ ...untouched, phase })
        makeRoom()
        expect(yield* session(node({ beginSealed: true }))).toMatchObject(finished)
      })
  )

  it.effect("serves if its log is encrypted, and its status names what is left", () =>
    Effect.gen(function* () {
      const { node } = yield* onFullDisk(Effect.andThen(enableStorage, cutOver))
      expect(yield* session(node())).toMatchObject({
        stored: value,
        unfinished: [{ step: "rewrite" }],
        warnings: [expect.stringContaining("older plaintext is left")]
      })
    })
  )
})

describe.each([undefined, true])(
  "a plaintext store with a KEK and beginSealed: %s",
  (beginSealed) => {
    const warned = { ...untouched, warnings: [expect.stringContaining("its log is plaintext")] }

    it.effect("serves and warns if its log is in a database", () =>
      Effect.gen(function* () {
        const log = database()
        const node = (beginSealed) => Layer.provide(SharedNode.layerKv({ beginSealed }), log)
        expect(yield* session(node(false), write)).toMatchObject({ ...untouched, warnings: [] })
        expect(yield* session(node(beginSealed))).toMatchObject(warned)
      })
    )

    it.live.each([
      { bootstrap: { n1: "127.0.0.1:0", n2: "127.0.0.1:1" } },
      { join: "127.0.0.1:1", peerListen: "127.0.0.1:0" }
    ])("serves and warns if its options name other members (%j)", (peers) =>
      Effect.gen(function* () {
        const { node } = yield* plaintextStore(singleNodes.Member)
        expect(yield* session(node({ beginSealed, ...peers }))).toMatchObject({
          ...untouched,
          warnings: expect.arrayContaining(warned.warnings)
        })
      })
    )

    it.effect("serves and warns on each of several members", () =>
      Effect.gen(function* () {
        const cluster = new MemoryCluster(["n1", "n2"])
        const lines = new LogLines()
        const start = (beginSealed) =>
          Effect.forEach(
            ["n1", "n2"],
            (name) =>
              Layer.build(
                Member.layerKvMemory({ cluster, nodeName: NodeName.make(name), beginSealed })
              ),
            { concurrency: 2 }
          ).pipe(Effect.provide([kek(), Logger.layer([lines.logger])]))
        yield* inTime(
          Effect.scoped(Effect.flatMap(start(false), ([n1]) => Effect.provide(write, n1)))
        )
        const warnings = () =>
          lines.warnings.filter(({ message }) => /is plaintext/.test(`${message}`))
        expect(warnings()).toEqual([])
        const [n1] = yield* inTime(start(beginSealed))
        yield* until(() => warnings().length === 2)
        expect(Context.get(n1, NodeStatus).read().phase).toBe(0)
        expect(yield* inTime(Effect.provide(Kv.getText(name), n1))).toBe(value)
      })
    )
  }
)

it.live(
  "with sealing, a MovableNode still opens a plaintext directory, finishes a begun encryption, and a new one begins encrypted",
  () =>
    Effect.gen(function* () {
      const { node } = yield* plaintextStore(singleNodes.MovableNode)
      expect(yield* session(node({ sealing: "required" }), enableStorage)).toMatchObject({
        phase: 1,
        steps: []
      })
      expect(yield* session(node({ sealing: "required", beginSealed: false }))).toMatchObject({
        phase: 1,
        warnings: []
      })
      expect(yield* session(node({ sealing: "required" }))).toMatchObject(finished)
      const directory = yield* TemporaryDirectory.make("start-encryption")
      const fresh = singleNodes.MovableNode({ directory, sealing: "required", beginSealed: false })
      expect(yield* session(fresh, write)).toMatchObject(finished)
    })
)

it.effect("a provider that returns no KEK gives a plaintext store, which refuses to encrypt", () =>
  Effect.gen(function* () {
    const provider = Layer.succeed(KekProvider, { source: "a service", load: Effect.undefined })
    const node = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName })
    const refused = Effect.map(
      Effect.flip(runProcedure(NodeProcedures.encryptEverything())),
      ({ _tag }) => expect(_tag).toBe("KekUnavailable")
    )
    expect(yield* session(node, Effect.andThen(write, refused), provider)).toMatchObject(untouched)
  })
)
