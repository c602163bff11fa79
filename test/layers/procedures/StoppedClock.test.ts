/** On a single node in memory, every procedure finishes while the test clock stands still. */

import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { importKeys } from "../../../src/client.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KeyEncryptionKey,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const keyOf = (value: number) => new KeyEncryptionKey(Buffer.alloc(32, value))
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const purge = runProcedure(NodeProcedures.purge({ graceMillis: 0 }))
const rotate = (purpose: "raft" | "storage") => runProcedure(NodeProcedures.rotateDek({ purpose }))

/** A copy of these keys takes several pages. */
const lines = Array.from({ length: 600 }, (_, at) =>
  Buffer.from(`${JSON.stringify({ key: `k${at}`, value: "v".repeat(1_024) })}\n`)
)
const fill = runProcedure(importKeys({ from: Stream.make(Buffer.concat(lines)), format: "jsonl" }))

type Services = Effect.Services<typeof encrypt | typeof fill> | EncryptionAdmin

const nodes: Record<string, () => Layer.Layer<Services, unknown, KekProvider>> = {
  "a node": () => Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: false }),
  "an encrypted node": () =>
    Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: true }),
  "a sole member": () =>
    Member.layerKvMemory({ cluster: new MemoryCluster(["n1"]), nodeName, beginSealed: false })
}

describe.each(Object.entries(nodes))(
  "while the test clock does not advance by itself, %s",
  (_, nodeOf) => {
    const test = (
      name: string,
      body: (kek: { value: number }) => Generator<Effect.Effect<unknown, unknown, Services>, void>
    ) =>
      it.effect(name, () => {
        const kek = { value: 1 }
        const load = Effect.sync(() => keyOf(kek.value))
        return Effect.andThen(fill, Effect.fnUntraced(body)(kek)).pipe(
          Effect.provide(nodeOf()),
          Effect.provide([Layer.succeed(KekProvider, { source: "test", load }), Logger.layer([])])
        )
      })

    test("finishes encryptEverything during concurrent writes, and finishes a second call too", function* () {
      const encrypting = yield* Effect.forkChild(encrypt)
      while (encrypting.pollUnsafe() === undefined) yield* Kv.put("a", "1")
      expect((yield* Fiber.join(encrypting)).isClean).toBe(true)
      expect((yield* encrypt).isClean).toBe(true)
    })

    test("finishes rotateDek and retireDek for its raft and storage data keys", function* () {
      yield* encrypt
      for (const purpose of ["raft", "storage", "raft"] as const) {
        const { replacedKeyId: keyId } = yield* rotate(purpose)
        yield* runProcedure(NodeProcedures.retireDek({ keyId }))
      }
      expect((yield* EncryptionAdmin.status).keys).toHaveLength(2)
    })

    test("finishes changeKek", function* (kek) {
      yield* encrypt
      kek.value = 2
      const result = yield* runProcedure(NodeProcedures.changeKek({ name: "new", kek: keyOf(2) }))
      expect([result.waitsFor, result.uncompacted]).toEqual([[], undefined])
      for (const keyId of result.exposedKeys)
        yield* runProcedure(NodeProcedures.retireDek({ keyId }))
    })

    test("finishes compact, checkCluster and saveSnapshot", function* () {
      yield* runProcedure(NodeProcedures.compact())
      expect((yield* runProcedure(NodeProcedures.checkCluster())).isClean).toBe(true)
      yield* Effect.flatMap(temporaryDirectory, (directory) =>
        runProcedure(NodeProcedures.saveSnapshot({ to: join(directory, "backup") }))
      ).pipe(Effect.scoped)
    })

    test("finishes a purge, even while a rewrite waits for its copy", function* () {
      yield* purge
      yield* encrypt
      yield* rotate("storage")
      yield* Effect.scoped(Effect.flatMap((yield* OwnNode).connect, (rpc) => rpc.RewriteByCopy()))
      expect((yield* purge).wasFinished).toBe(false)
    })

    test("finishes a purge only once the test advances the clock by the whole grace period", function* () {
      const grace = yield* Latch.make()
      const purging = yield* runProcedure(
        NodeProcedures.purge({ graceMillis: 2_345 }),
        ({ _tag }) => (_tag === "PurgeProgress" ? Effect.asVoid(grace.open) : Effect.void)
      ).pipe(Effect.forkChild)
      yield* grace.await
      yield* TestClock.adjust(2_344)
      expect(purging.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust(1)
      yield* Fiber.join(purging)
    })
  }
)
