/**
 * What a tracer gets to see of a node inside a program: a span for each call of a public service, under the
 * caller's own, without a byte of a key or value; and nothing at all where nobody traces.
 */

import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import {
  Cutover,
  EncryptionAdmin,
  KvStore,
  LockLost,
  MemoryDisk,
  NodeName,
  Replica,
  Sealog
} from "../../../../src/index.ts"
import * as ServiceSpans from "../../../../src/layers/base/calls/ServiceSpans.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text } from "../../../support/NodeCalls.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as Sockets from "../../../support/Sockets.ts"

/** Keeps what it is told, as an exporter would. */
const recording = () => {
  const spans: Array<Tracer.NativeSpan> = []
  const tracer = Tracer.make({
    span: (options) => {
      const span = new Tracer.NativeSpan(options)
      spans.push(span)
      return span
    }
  })
  return { spans, tracer }
}

const node = Sealog.layerKvMemory({
  disk: new MemoryDisk(),
  nodeName: NodeName.make("n1"),
  beginSealed: false
}).pipe(Layer.provide(kek()), Layer.provide(Layer.succeed(References.MinimumLogLevel, "None")))

const [key, value] = [text("a secret key"), text("a secret value")]

const calls = Effect.gen(function* () {
  const store = yield* KvStore
  yield* store.put(key, value)
  yield* store.get(key)
  yield* Effect.flip(store.put(text(""), value))
  yield* store.txn({ compares: [], onSuccess: [{ _tag: "Get", key }], onFailure: [] })
  yield* (yield* Replica).caughtUp
  yield* (yield* EncryptionAdmin).enableStorageEnvelope
  yield* (yield* Cutover).enableRaftEnvelope
  yield* store.put(key, value)
})

describe("the tracing spans of the public services", () => {
  it.effect("are created once per call, with sizes but no keys or values", () =>
    Effect.gen(function* () {
      const { spans, tracer } = recording()
      const context = yield* Layer.build(node)
      yield* calls.pipe(
        Effect.withSpan("own"),
        Effect.provideContext(context),
        Effect.withTracer(tracer)
      )
      const [own, ...others] = spans
      const seen = others.map(({ attributes, name }) => [name, Object.fromEntries(attributes)])
      const put = ["KvStore.put", { keyBytes: 12, valueBytes: 14 }]
      expect(seen).toEqual([
        put,
        ["KvStore.get", { keyBytes: 12 }],
        ["KvStore.put", { keyBytes: 0, valueBytes: 14 }],
        ["KvStore.txn", { compares: 0, onSuccess: 1, onFailure: 0 }],
        ["Replica.caughtUp", {}],
        ["EncryptionAdmin.enableStorageEnvelope", {}],
        ["Cutover.enableRaftEnvelope", {}],
        put
      ])
      for (const { kind } of others) expect(kind).toBe("internal")
      for (const { parent } of others) expect(parent).toMatchObject({ value: own })
      const ends = others.flatMap(({ status }) => (status._tag === "Ended" ? [status.exit] : []))
      expect(ends.map((exit) => (Exit.isSuccess(exit) ? exit.value : "failed"))).toEqual(
        others.map((_, at) => (at === 2 ? "failed" : undefined))
      )
    })
  )

  it.effect.each([
    [Exit.fail(new LockLost({ name: "secret" })), Exit.fail("LockLost")],
    [Exit.die(new LockLost({ name: "secret" })), Exit.fail("LockLost")],
    [Exit.die(new Error("secret")), Exit.fail("Defect")]
  ] as const)(
    "record only the tag of an error, while the caller gets the whole error (case %#)",
    ([exit, end]) =>
      Effect.gen(function* () {
        const { spans, tracer } = recording()
        const { call } = ServiceSpans.withSpans("Some", { call: exit }, { call: () => ({}) })
        const result = yield* Effect.exit(Effect.withTracer(call, tracer))
        expect(inspect(result, { depth: 9 })).toContain("secret")
        expect(spans.map(({ status }) => status._tag === "Ended" && status.exit)).toEqual([end])
      })
  )

  it.live(
    "record no response data, and only the tag of an error, for calls to a node's RPC server",
    () =>
      Effect.gen(function* () {
        const { spans, tracer } = recording()
        const { endpoint } = yield* Effect.withTracer(servedNode, tracer)
        const client = yield* PlainClient.connect(endpoint)
        yield* client.call("KvPut", { key, value })
        yield* client.call("KvGet", { key, stale: false })
        yield* Effect.flip(client.call("KvGet", { key: text(""), stale: false }))
        const ends = () =>
          spans.flatMap(({ name, status }) =>
            name.endsWith("KvGet") && status._tag === "Ended" ? [status.exit] : []
          )
        yield* Sockets.until(() => ends().length === 2)
        expect(ends()).toEqual([Exit.void, Exit.fail("KeyEmpty")])
      })
  )

  it.effect("are not created without a tracer, or if tracing is off", () =>
    Effect.gen(function* () {
      const inner = Effect.map(Effect.currentParentSpan, ({ _tag }) => _tag).pipe(
        Effect.orElseSucceed(() => "none")
      )
      const service = ServiceSpans.withSpans("Some", { call: () => inner }, { call: () => ({}) })
      const { spans, tracer } = recording()
      expect(yield* service.call()).toBe("none")
      const off = service.call().pipe(Effect.withTracerEnabled(false), Effect.withTracer(tracer))
      expect(yield* off).toBe("none")
      expect(spans).toEqual([])
      expect(yield* Effect.withTracer(service.call(), tracer)).toBe("Span")
    })
  )
})
