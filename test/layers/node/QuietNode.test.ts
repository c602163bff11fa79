/** A node inside a program logs its routine events at `Debug`, unless the program asks for `Info`. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import {
  type KekProvider,
  KekProviderNone,
  type KvStore,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  Sealog
} from "../../../src/index.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { MovableNode, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { LogLines } from "../../support/LogLines.ts"
import { kek } from "../../support/MemoryNode.ts"
import { put } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

type Options = Pick<Sealog.Options, "beginSealed" | "routineLogLevel">
type Node = Layer.Layer<KvStore, unknown, KekProvider>

const nodeName = NodeName.make("n1")
const sharedLog = () => SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })

const nodes: Readonly<Record<string, (options: Options) => Node>> = {
  Sealog: (options) => Sealog.layerKvMemory({ ...options, nodeName, disk: new MemoryDisk() }),
  Member: (options) =>
    Member.layerKvMemory({ ...options, nodeName, cluster: new MemoryCluster(["n1"]) }),
  SharedNode: (options) => Layer.provide(SharedNode.layerKv(options), sharedLog())
}

/** Starts the node, writes a key, and stops the node. Returns the lines of all levels. */
const linesOf = (node: Node) =>
  Effect.suspend(() => {
    const lines = new LogLines()
    return put("greeting", "hello").pipe(
      Effect.provide(Layer.provide(node, kek())),
      Effect.provide(Logger.layer([lines.logger])),
      Effect.provideService(References.MinimumLogLevel, "Debug"),
      Effect.as(lines.all)
    )
  })

const eventsAt = (level: string, lines: LogLines["all"]) =>
  lines.filter((line) => line.level === level).flatMap(({ fields }) => fields.event ?? [])

const warningsIn = (lines: LogLines["all"]) =>
  lines.filter(
    ({ level, message }) => level === "Warn" && String(message).includes("its log is plaintext")
  )

it.effect.each([
  [false, 2],
  [undefined, 0],
  [true, 0]
] as const)(
  "if the first of three founders sets `beginSealed` to %s, %i founders warn that they write plaintext",
  ([beginSealed, count]) =>
    Effect.gen(function* () {
      const cluster = new MemoryCluster(["n1", "n2", "n3"])
      const member = (name: string, options: Options = {}) =>
        Member.layerKvMemory({ ...options, cluster, nodeName: NodeName.make(name) })
      const all = Layer.mergeAll(member("n1", { beginSealed }), member("n2"), member("n3"))
      const lines = yield* inTime(linesOf(Layer.tap(all, () => Effect.sleep("5 seconds"))))
      expect(warningsIn(lines)).toHaveLength(count)
    })
)

const routine = expect.arrayContaining(["Opened", "LeadershipGained", "Stopping"])

describe.each(Object.entries(nodes))("an embedded node (layer: %s)", (_, nodeOf) => {
  it.effect("logs nothing at Info for a start, a write and a stop", () =>
    Effect.gen(function* () {
      const lines = yield* inTime(linesOf(nodeOf({ beginSealed: true })))
      expect(lines.filter(({ level }) => level === "Info")).toEqual([])
      expect(eventsAt("Debug", lines)).toEqual(routine)
    })
  )

  it.effect(
    "does not warn of plaintext if it begins encrypted, chose plaintext, or has no KEK",
    () =>
      Effect.gen(function* () {
        const withoutKek = Layer.provide(nodeOf({}), KekProviderNone.layer)
        const chosen = [undefined, false, true].map((beginSealed) => nodeOf({ beginSealed }))
        for (const node of [...chosen, withoutKek]) {
          for (const _ of ["first", "second"])
            expect(warningsIn(yield* inTime(linesOf(node)))).toEqual([])
        }
      })
  )

  it.effect(
    "logs routine events, such as its start and stop, at Info if `routineLogLevel` is Info",
    () =>
      Effect.gen(function* () {
        const lines = yield* inTime(linesOf(nodeOf({ routineLogLevel: "Info" })))
        expect(eventsAt("Info", lines)).toEqual(routine)
        expect(eventsAt("Debug", lines)).toEqual([])
        expect(lines.map(({ message }) => message).join()).not.toContain("unknown options")
      })
  )
})

it.effect(
  "a single node warns that it ignores `listen`, which is an option for cluster members",
  () =>
    Effect.gen(function* () {
      const options = { beginSealed: false, listen: "127.0.0.1:0" }
      const lines = yield* inTime(linesOf(nodes.Sealog!(options)))
      expect(lines.filter(({ level }) => level === "Warn")).toMatchObject([
        { message: expect.stringContaining("ignores listen") }
      ])
    })
)

it.live(
  "Member.layerKv and MovableNode.layerKv log routine events at Debug, and no event at Info",
  () =>
    Effect.gen(function* () {
      const parent = yield* temporaryDirectory
      const member = Member.layerKv({ nodeName, directory: `${parent}/member` })
      const movable = MovableNode.layerKv({ nodeName, directory: `${parent}/movable` })
      for (const node of [member, Layer.provide(movable, sharedLog())]) {
        const lines = yield* linesOf(node)
        expect(eventsAt("Info", lines)).toEqual([])
        expect(eventsAt("Debug", lines)).toEqual(routine)
      }
    })
)
