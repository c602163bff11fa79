/**
 * A node with the embedder's own keystore cuts over under load while the test observes its barrier. The
 * steps must follow the order of SPEC §12, and every planted wrong order must be detected.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { onTestFinished } from "vitest"
import { program } from "../../examples/own-parts/Program.ts"
import * as Vault from "../../examples/own-parts/Vault.ts"
import * as VaultKeystore from "../../examples/own-parts/VaultKeystore.ts"
import * as WatchedBarrier from "../../examples/own-parts/WatchedBarrier.ts"
import {
  NodeWithParts,
  QuiescenceBarrier,
  QuiescenceBarrierLive,
  SidecarLive,
  WrapFlagLive
} from "../../src/extend.ts"
import { KvStore, MemoryDisk, NodeName, NodeStatus } from "../../src/index.ts"

const nodeName = NodeName.make("n1")
const quiet = Layer.succeed(References.MinimumLogLevel, "None")

/** The parts that are not replaced. */
const others = Layer.merge(SidecarLive.layer, WrapFlagLive.layer)
const keystoreOf = (key: number) =>
  Layer.provide(VaultKeystore.layer, Vault.inMemory(Buffer.alloc(32, key)))
const partsOf = (barrier: Layer.Layer<QuiescenceBarrier>, key = 1) =>
  Layer.mergeAll(keystoreOf(key), barrier, others, quiet)

const directory = () => {
  const path = mkdtempSync(join(tmpdir(), "sealog-parts-"))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

/** A slow disk, so that writes are in flight when the barrier closes. */
const slowDisk = () => {
  const disk = new MemoryDisk()
  disk.logWriteMillis = 2
  return disk
}

/** Returns what is wrong with the order of the steps, or `undefined` for a correct cutover. */
function problemOf(steps: ReadonlyArray<WatchedBarrier.Step>): string | undefined {
  const at = (wanted: WatchedBarrier.Step["step"]) => steps.findIndex(({ step }) => step === wanted)
  const [closed, drained, opened] = [at("closed"), at("drained"), at("opened")]
  // Check this first. Such a write spoils the barrier's count, so the later steps may never happen.
  const whileClosed = closed === -1 ? [] : steps.slice(closed, opened === -1 ? undefined : opened)
  if (whileClosed.some(({ step }) => step === "letIn")) return "a write was let in"
  if (closed === -1 || drained === -1 || opened === -1) return "a step is missing"
  if (closed > drained || drained > opened) return "the steps are in another order"
  return steps[drained]!.inflightCount > 0 ? "drained with writes on their way" : undefined
}

const cutOverWatched = Effect.fnUntraced(function* (
  barrierOf: (steps: Array<WatchedBarrier.Step>) => Layer.Layer<QuiescenceBarrier>
) {
  const steps: Array<WatchedBarrier.Step> = []
  const node = NodeWithParts.layerKvMemory({ disk: slowDisk(), nodeName, beginSealed: false })
  const done = yield* program.pipe(
    Effect.provide(Layer.provide(node, partsOf(barrierOf(steps)))),
    Effect.result
  )
  return { steps, done }
})

describe("a recording of the quiescence barrier during a cutover under writes", () => {
  it.live("shows that the barrier closes, drains and opens, and admits no write while closed", () =>
    Effect.gen(function* () {
      const { done, steps } = yield* cutOverWatched(WatchedBarrier.layer)
      expect(done).toMatchObject({ success: { writeCount: 200, wasAlreadyActive: false } })
      expect(problemOf(steps)).toBeUndefined()
      expect(steps.find(({ step }) => step === "closed")!.inflightCount).toBeGreaterThan(0)
      expect(steps.filter(({ step }) => step === "letIn")).toHaveLength(200)
      expect(steps.map(({ step }) => step)).toContain("refused")
    })
  )

  const planted: ReadonlyArray<
    readonly [
      problem: string,
      bug: (barrier: QuiescenceBarrier["Service"]) => Partial<QuiescenceBarrier["Service"]>
    ]
  > = [
    ["drained with writes on their way", () => ({ drained: Effect.void })],
    ["a write was let in", ({ letIn }) => ({ letIn: (asked) => letIn(asked) || true })]
  ]

  it.live.each(planted)("reveals a planted bug in the barrier: %s", ([problem, bug]) =>
    Effect.gen(function* () {
      const withBug = Layer.effect(
        QuiescenceBarrier,
        Effect.map(QuiescenceBarrier, (barrier) => ({ ...barrier, ...bug(barrier) }))
      ).pipe(Layer.provide(QuiescenceBarrierLive.layer))
      const { steps } = yield* cutOverWatched((steps) =>
        Layer.provide(WatchedBarrier.watching(steps), withBug)
      )
      expect(problemOf(steps)).toBe(problem)
    })
  )
})

describe("a custom keystore that the embedding program supplies", () => {
  const barrier = QuiescenceBarrierLive.layer
  const read = Effect.gen(function* () {
    const result = yield* (yield* KvStore).get(Buffer.from("client-0/0"))
    return { value: Buffer.from(result!.value).toString(), ...(yield* NodeStatus).read() }
  })

  it.live.each([
    [
      "in memory",
      () => NodeWithParts.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: false })
    ],
    [
      "on LMDB",
      () => NodeWithParts.layerKv({ directory: directory(), nodeName, beginSealed: false })
    ]
  ] as const)(
    "encrypts the data of a node %s, and decrypts it after a restart only with the same KEK",
    ([, nodeOf]) =>
      Effect.gen(function* () {
        const node = nodeOf()
        yield* Effect.provide(program, Layer.provide(node, partsOf(barrier)))
        const result = yield* Effect.provide(read, Layer.provide(node, partsOf(barrier)))
        expect(result).toMatchObject({ value: "written", phase: 2, bootCount: 2 })
        const refused = yield* Effect.flip(
          Effect.provide(read, Layer.provide(node, partsOf(barrier, 2)))
        )
        expect(refused).toMatchObject({ _tag: "KekMismatch" })
        expect(refused).toHaveProperty("keyIds.length", 2)
      })
  )
})
