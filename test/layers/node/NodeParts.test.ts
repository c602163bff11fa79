/**
 * Each assembly uses the parts that the program passes in. No part serves two nodes, or two openings of one
 * node.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { onTestFinished } from "vitest"
import * as SidecarState from "../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../src/domain/encryption/WriterRegistry.ts"
import type { ClusterId } from "../../../src/domain/Ids.ts"
import { MemoryDisk, NodeName, NodeStatus } from "../../../src/index.ts"
import * as CsprngNode from "../../../src/layers/node/CsprngNode.ts"
import * as NodeParts from "../../../src/layers/node/NodeParts.ts"
import * as NodeWithParts from "../../../src/layers/node/NodeWithParts.ts"
import { Keystore } from "../../../src/services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../src/services/encryption/WrapFlag.ts"
import { Sidecar } from "../../../src/services/replication/Sidecar.ts"
import type { KvStore } from "../../../src/services/store/KvStore.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, put } from "../../support/NodeCalls.ts"

const nodeName = NodeName.make("n1")
const clusterId = "00".repeat(16) as ClusterId
const quiet = Layer.succeed(References.MinimumLogLevel, "None")
const parts = Layer.provide(NodeParts.layer, [kek(), CsprngNode.layer])

const newDirectory = () => {
  const path = mkdtempSync(join(tmpdir(), "sealog-parts-"))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

/** Wraps a service and counts the calls to it. */
const counted = <Shape extends object>(shape: Shape, count: () => void): Shape =>
  new Proxy(shape, {
    get: (target, name, receiver) => {
      count()
      return Reflect.get(target, name, receiver)
    }
  })

/** The default parts, with a count of the calls to each. */
const countedParts = () => {
  const uses = { keystore: 0, barrier: 0, sidecar: 0, wrapFlag: 0 }
  const layer = Layer.effectContext(
    Effect.gen(function* () {
      const use = (name: keyof typeof uses) => () => void uses[name]++
      return Context.make(Keystore, counted(yield* Keystore, use("keystore"))).pipe(
        Context.add(QuiescenceBarrier, counted(yield* QuiescenceBarrier, use("barrier"))),
        Context.add(Sidecar, counted(yield* Sidecar, use("sidecar"))),
        Context.add(WrapFlag, counted(yield* WrapFlag, use("wrapFlag")))
      )
    })
  ).pipe(Layer.provide(parts))
  return { uses, layer }
}

/** Goes from phase 0 to phase 2, with a write before and after. */
const life = Effect.gen(function* () {
  yield* put("before", "1")
  yield* enableStorage
  yield* cutOver
  yield* put("after", "2")
  return (yield* NodeStatus).read()
})

describe("a node whose parts (internal services) the program provides", () => {
  it.live.each([
    [
      "in memory",
      () => NodeWithParts.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: false })
    ],
    [
      "on LMDB",
      () => NodeWithParts.layerKv({ directory: newDirectory(), nodeName, beginSealed: false })
    ]
  ] as const)(
    "uses the provided keystore, barrier, sidecar and wrap flag when it runs %s",
    ([, nodeOf]) =>
      Effect.gen(function* () {
        const { layer, uses } = countedParts()
        const node = Layer.provide(nodeOf(), [layer, quiet])
        expect(yield* Effect.provide(life, node)).toMatchObject({ phase: 2 })
        for (const [name, count] of Object.entries(uses)) expect(count, name).toBeGreaterThan(0)
      })
  )

  it("does not compile if a part is missing", () => {
    const node = NodeWithParts.layerKvMemory({
      disk: new MemoryDisk(),
      nodeName,
      beginSealed: false
    })
    const some = Layer.succeed(WrapFlag, { isSet: () => false, set: () => {} })
    // @ts-expect-error it needs a keystore, a barrier and a sidecar too
    const needy: Layer.Layer<KvStore, unknown> = Layer.provide(node, some)
    expect(Layer.isLayer(needy)).toBe(true)
  })
})

describe("the default wrap flag and sidecar", () => {
  it.effect(
    "return their current state, and the sidecar throws if it is attached to no applier or to a second applier",
    () =>
      Effect.gen(function* () {
        const wrapFlag = yield* WrapFlag
        expect(wrapFlag.isSet()).toBe(false)
        wrapFlag.set("startUp")
        expect(wrapFlag.isSet()).toBe(true)

        const sidecar = yield* Sidecar
        expect(() => sidecar.state()).toThrow("only after the applier is attached")
        const applied = { sidecar: SidecarState.initial(clusterId), registry: WriterRegistry.empty }
        sidecar.follow(applied)
        expect(sidecar.state()).toBe(applied.sidecar)
        applied.sidecar = { ...applied.sidecar }
        expect(sidecar.state(), "afresh each time").toBe(applied.sidecar)
        expect(() => sidecar.follow(applied)).toThrow("follows one applier")
      }).pipe(Effect.provide(Layer.fresh(parts)))
  )
})

describe("a wrap flag that disagrees with the log", () => {
  const nodeWith = (disk: MemoryDisk, isSet: boolean) => {
    const flag = Layer.sync(WrapFlag, () => ({ isSet: () => isSet, set: () => {} }))
    // A rejected write waits this long. A write that should succeed must finish in time on a busy machine
    // too.
    const settings = { proposalTimeoutMillis: 2_000, cutoverTimeoutMillis: 10_000 }
    return NodeWithParts.layerKvMemory({ disk, nodeName, settings, beginSealed: false }).pipe(
      Layer.provide([Layer.provideMerge(flag, parts), quiet])
    )
  }

  it.live("makes writes fail with CutoverInFlight if it is set before the cutover", () =>
    Effect.gen(function* () {
      const refused = yield* Effect.flip(put("a", "1"))
      expect(refused).toMatchObject({ _tag: "CutoverInFlight" })
    }).pipe(Effect.provide(nodeWith(new MemoryDisk(), true)))
  )

  it.live(
    "makes writes fail with CutoverInFlight if it stays unset after the cutover, so no plaintext entry follows the marker",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* enableStorage
        const { cutoverIndex } = yield* cutOver
        const refused = yield* Effect.flip(put("a", "a secret"))
        expect(refused).toMatchObject({ _tag: "CutoverInFlight" })
        const above = [...disk.entries].filter(([index]) => index > cutoverIndex)
        for (const [index, entry] of above) {
          expect(Buffer.from(entry).includes("a secret"), `entry ${index}`).toBe(false)
        }
      }).pipe(Effect.provide(nodeWith(disk, false)))
    }
  )
})

describe("an instance of WrapFlag or Keystore that one node has already used", () => {
  const wrapFlag = Layer.succeed(WrapFlag, { isSet: () => false, set: () => {} })
  const withSameFlag = () =>
    NodeWithParts.layerKvMemory({ disk: new MemoryDisk(), nodeName }).pipe(
      Layer.provide([Layer.provideMerge(wrapFlag, parts), quiet])
    )
  const problemOf = (exit: Exit.Exit<unknown, unknown>) =>
    Exit.isFailure(exit) ? String(Cause.squash(exit.cause)) : "it has started"

  it.live("is refused by a node that starts after the first node has stopped", () =>
    Effect.gen(function* () {
      yield* Effect.provide(Effect.void, withSameFlag())
      const again = yield* Effect.exit(Effect.provide(Effect.void, withSameFlag()))
      expect(problemOf(again)).toContain("a wrap flag of its own")
    })
  )

  it.live(
    "is refused by a second node that runs at the same time, whereas an instance from `Layer.fresh` is accepted",
    () =>
      Effect.gen(function* () {
        const open = (own: typeof parts) =>
          NodeWithParts.layerKvMemory({ disk: new MemoryDisk(), nodeName }).pipe(
            Layer.provide([own, quiet])
          )
        const shared = yield* Effect.exit(
          Effect.provide(Effect.provide(Effect.void, open(parts)), open(parts))
        )
        expect(problemOf(shared)).toContain("a keystore of its own")
        const own = yield* Effect.exit(
          Effect.provide(Effect.provide(Effect.void, open(Layer.fresh(parts))), open(parts))
        )
        expect(problemOf(own)).toBe("it has started")
      })
  )
})
