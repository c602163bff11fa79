/** SPEC §11: a task that meets a defect starts again, or halts the node. A request never halts it. */
import { expect, it } from "@effect/vitest"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { LeaseId, NodeName } from "../../../src/domain/Ids.ts"
import * as Sealog from "../../../src/layers/node/Sealog.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { QuiescenceBarrier } from "../../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../src/services/encryption/WrapFlag.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { kek } from "../../support/MemoryNode.ts"
import { put, text } from "../../support/NodeCalls.ts"

/** The method that throws at its next call. */
let armed: string | undefined

const throwing = <Id, Name extends string, Shape extends Record<Name, () => unknown>>(
  service: Context.Key<Id, Shape>,
  method: Name
) =>
  Layer.effect(
    service,
    Effect.map(Effect.service(service), (original) => ({
      ...original,
      [method]: () => {
        if (armed !== method) return original[method]()
        armed = undefined
        throw new Error("thrown once")
      }
    }))
  )

const node = () =>
  Sealog.layerKvMemory({
    nodeName: NodeName.make("n1"),
    disk: new MemoryDisk(),
    beginSealed: false,
    parts: { wrapFlag: throwing(WrapFlag, "isSet"), barrier: throwing(QuiescenceBarrier, "state") }
  }).pipe(Layer.provide([kek(), Logger.layer([])]))

it.effect(
  "an unexpected exception while proposing a write halts the node, and writes fail with NodeStopped and the exception's message",
  () =>
    Effect.gen(function* () {
      yield* put("a", "1")
      armed = "isSet"
      for (const key of ["b", "c"]) {
        expect(yield* Effect.flip(put(key, "1"))).toMatchObject({
          _tag: "NodeStopped",
          reason: "thrown once"
        })
      }
      expect((yield* NodeStatus).read().halted).toEqual({ error: "Bug", reason: "thrown once" })
    }).pipe(Effect.provide(node()))
)

it.effect(
  "a lease expires despite an unexpected exception in that task, and the status lists it in `failedTasks`",
  () =>
    Effect.gen(function* () {
      const leaseId = LeaseId.make("1".repeat(32))
      const store = yield* KvStore
      yield* Leases.use(({ grant }) => grant({ leaseId, ttlMillis: 3_000 }))
      yield* store.put(text("a"), text("1"), { lease: leaseId })
      armed = "state"
      yield* TestClock.adjust(10_000)
      const { failedTasks, halted } = (yield* NodeStatus).read()
      expect([failedTasks, halted]).toEqual([["lease expiry"], undefined])
      expect(yield* store.get(text("a"))).toBeUndefined()
    }).pipe(Effect.provide(node()))
)

it.effect.each([{ sessionId: "short" }, { sessionId: 7 }, { sequence: -1 }, { sequence: 0.5 }])(
  "a write with the invalid session %j fails, and the node keeps serving",
  (fields) =>
    Effect.gen(function* () {
      const store = yield* KvStore
      const session = { sessionId: "0".repeat(32), sequence: 1, ...fields } as never
      const exit = yield* Effect.exit(store.put(text("a"), text("1"), { session }))
      expect(exit._tag).toBe("Failure")
      yield* put("b", "1")
      expect((yield* NodeStatus).read().failedTasks).toBeUndefined()
    }).pipe(Effect.provide(node()))
)
