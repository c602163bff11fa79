/** The calls of `open` share the thread with their program, and its frames do not pass through RPC. */
import { stat } from "node:fs/promises"
import { setTimeout } from "node:timers/promises"
import * as Effect from "effect/Effect"
import * as Tracer from "effect/Tracer"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import {
  Kv,
  KvOperation,
  type LeaseId,
  MemoryDisk,
  NodeName,
  open,
  Sealog
} from "../../../../src/index.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import type { OpenStore } from "../../../../src/layers/node/open/Open.ts"

let store: OpenStore
beforeAll(async () => {
  store = await open({ memory: true })
  await store.put("a", "1")
})
afterAll(() => store.close())

it.each<[string, () => Promise<unknown>]>([
  ["get", () => store.get("a")],
  ["get (missing)", () => store.get("b")],
  ["get (stale)", () => store.get("a", { stale: true })],
  ["range", () => store.range()],
  ["range (stale)", () => store.range({ stale: true })],
  ["txn", () => store.txn({ onSuccess: [KvOperation.get("a")] })],
  ["put", () => store.put("a", "1")],
  ["keepAlive (refused)", () => store.leases.keepAlive("0".repeat(32) as LeaseId).catch(() => {})],
  ["status", () => store.status()]
])("a loop of the call `%s` lets the program's timers and I/O run", async (_, call) => {
  let turnCount = 0
  let next = setImmediate(function countTurn() {
    turnCount += 1
    next = setImmediate(countTurn)
  })
  onTestFinished(() => clearImmediate(next))
  for (let count = 0; count < 100; count++) await call()
  // A call can join a turn that is already scheduled.
  expect(turnCount).toBeGreaterThanOrEqual(50)

  let isWaiting = true
  void Promise.all([setTimeout(1), stat(import.meta.filename)]).then(() => (isWaiting = false))
  while (isWaiting) await call()
})

it("each get of one frame returns its own copy of the value", async () => {
  const value = "v".repeat(1_000)
  await store.put("c", value)
  const [one, two] = await Promise.all([store.get("c"), store.get("c")])
  one!.value.fill(0)
  expect([`${two!.value}`, await store.getText("c")]).toEqual([value, value])
})

it("a frame reaches its handler without RPC, which would give it a span", async () => {
  const names: Array<string> = []
  const tracer = Tracer.make({
    span: (options) => {
      names.push(options.name)
      return new Tracer.NativeSpan(options)
    }
  })
  const { answers } = await Effect.gen(function* () {
    yield* Kv.put("a", "1")
    const rpc = yield* (yield* OwnNode).connect
    yield* rpc.AdminStatus()
    yield* rpc.KvWriteAll({ writes: [] })
    return yield* rpc.KvGetAll({ keys: [Buffer.from("a")], stale: false })
  }).pipe(
    Effect.scoped,
    Effect.provide(Sealog.layerKvMemory({ nodeName: NodeName.make("n1"), disk: new MemoryDisk() })),
    Effect.provide(KekProviderNone.layer),
    Effect.withTracer(tracer),
    Effect.runPromise
  )
  expect(answers).toEqual([expect.any(Uint8Array)])
  expect(names.join()).toMatch(/AdminStatus/)
  expect(names.join()).not.toMatch(/KvGetAll|KvWriteAll/)
})
