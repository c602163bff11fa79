/** Without a type check, the library obeys or refuses every argument that would change a result. */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { connect, SealogClient } from "../../../../src/client.ts"
import {
  SealogMessageStorage,
  SealogPersistedQueue,
  SealogRunnerStorage
} from "../../../../src/cluster.ts"
import {
  ClusterAdmin,
  Elections,
  EncryptionAdmin,
  Kv,
  KvCompare,
  KvOperation,
  KvSpan,
  KvStore,
  KvValues,
  Locks,
  MemoryDisk,
  NodeName,
  Sealog,
  SealogCircuitBreakerStore,
  SealogKeyValueStore,
  SealogLeases,
  SealogLocks,
  SealogRateLimiterStore,
  Watch
} from "../../../../src/index.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const untyped = (input: unknown) => input as never
const onSuccess = [KvOperation.put("a", "overwritten")]
const missing = KvCompare.missing("a")
const lease = "ab".repeat(16)
const span = KvSpan.all

const wrong = {
  put: [
    lease,
    60,
    { ttlSeconds: 60 },
    ..."ttlMs maxAge max_age expirationTtl expiresInSeconds cacheTTL lifetime validUntil EX PXAT"
      .split(" ")
      .map((name) => ({ [name]: 60 })),
    { keepTtl: true },
    { ttl: 60_000, lease },
    { ttl: 60_000, expiresAt: 60_000 },
    { leaseId: lease },
    { laese: lease },
    { lease: { leaseId: lease } },
    { lease: "" },
    { if_not_exists: true },
    { revision: 0 }
  ],
  delete: [{ prefix: true }, { ifRevision: 9 }, { dryRun: true }],
  get: [{ revision: 1 }, { recursive: true }, "stale"],
  txn: [
    onSuccess,
    onSuccess[0],
    { compare: [missing], onSuccess },
    { compares: [], compare: [{ key: "a", exists: false }], onSuccess },
    { provided: [missing], onSuccess },
    { compares: missing, onSuccess },
    { compares: Effect.succeed(missing), onSuccess },
    { compares: [missing], onSuccess: [], else: onSuccess },
    { compares: [{ key: "a", exists: false }], onSuccess },
    { compares: [{ _tag: "Exists", key: "a", exists: "false" }], onSuccess },
    { compares: [KvCompare.value("a", untyped("=="), "x")], onSuccess },
    { compares: [KvCompare.revision("a", "equal", untyped("1"))], onSuccess },
    { compares: onSuccess, onSuccess },
    { onSuccess: [missing] },
    { onSuccess: [undefined] },
    { onSuccess: [{ _tag: "put", key: "a", value: "x" }] },
    { onSuccess: [{ _tag: "Put", key: "a" }] },
    { onSuccess: [{ _tag: "Put", key: "a", value: "\ud800" }] },
    { onSuccess: [{ _tag: "Put", key: "a", value: "x", ttl: 5 }] },
    { onSuccess, lease }
  ]
}
const harmless = {
  label: "mine",
  state: "open",
  timeout: 5,
  ttl: undefined,
  dryRun: false,
  throttle: 5,
  maxAgents: 5,
  export: 5
}

const expectRefused = (
  inputs: ReadonlyArray<unknown>,
  call: (input: never) => Effect.Effect<unknown, unknown, KvStore>
) =>
  Effect.forEach(inputs, (input) =>
    Effect.map(Effect.exit(call(untyped(input))), (exit) => {
      const outcome = Exit.isFailure(exit) ? String(Cause.squash(exit.cause)) : "accepted"
      expect(outcome, JSON.stringify(input)).toMatch(/^TypeError: .*; nothing was changed$/)
    })
  )

const layers: Record<string, Layer.Layer<SealogClient.Services, unknown, Scope.Scope>> = {
  "an embedded node": Sealog.layerKvMemory({
    disk: new MemoryDisk(),
    nodeName: NodeName.make("n1"),
    beginSealed: false
  }).pipe(Layer.provide([kek(), Layer.succeed(References.MinimumLogLevel, "None")])),
  "the Effect client": Layer.unwrap(
    Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
  )
}

for (const [name, layer] of Object.entries(layers)) {
  it.live(
    `key-value calls on ${name} refuse misspelled or unsupported options with a TypeError, but accept unrelated extra fields`,
    () =>
      Effect.gen(function* () {
        const store = yield* KvStore
        const watch = yield* Watch
        yield* Kv.put("a", "first", untyped(harmless))
        yield* expectRefused([...wrong.put, { session: lease }], (input) => Kv.put("a", "x", input))
        yield* expectRefused(wrong.delete, (input) => Kv.delete("a", input))
        yield* expectRefused(wrong.get, (input) => Kv.get("a", input))
        yield* expectRefused([{ ttl: 60_000 }], (input) =>
          store.put(Buffer.of(1), Buffer.of(), input)
        )
        yield* expectRefused(
          [{ onSuccess: [KvOperation.put("a", "x", { ttl: 60_000 })] }],
          store.txn
        )
        yield* expectRefused(wrong.txn, Kv.txn)
        yield* expectRefused(wrong.txn, store.txn)
        yield* expectRefused(
          [
            "a/",
            { prefix: "a/" },
            { span },
            { span: "a/", limit: 1 },
            { span: { from: "a", to: "b" }, limit: 1 },
            { span, limit: 1, descending: true },
            { span, limit: 1, reversed: true },
            { span, limit: 1, reverse: "true" },
            { span, limit: 1, reverse: true, skipsDamaged: true },
            { span, limit: 1, continuation: "YQ==" }
          ],
          store.range
        )
        yield* expectRefused(["a/", { span, revision: 1 }, { span, from: "a" }], (input) =>
          Stream.runHead(watch.changes(input))
        )
        yield* expectRefused([2 ** 24, { size: 2 ** 24 }], watch.keep)
        const compares = [missing]
        const outcome = yield* Kv.txn(
          untyped({ ...harmless, compare: compares, compares, onSuccess })
        )
        expect(outcome).toMatchObject({ succeeded: false, revision: 1 })
        expect(yield* Kv.getText("a", untyped(0))).toBe("first")
        const view = yield* KvValues.make({ prefix: "n/", value: Schema.Int })
        yield* expectRefused(wrong.put, (input) => view.upsert("a", () => 1, input))
      }).pipe(Effect.provide(layer))
  )

  it.live(
    `administration, lock and election calls on ${name} refuse invalid arguments with a TypeError, and later calls still work`,
    () =>
      Effect.gen(function* () {
        const admin = yield* EncryptionAdmin
        const { campaign, leader } = yield* Elections
        const { withLock } = yield* Locks
        yield* admin.enableStorageEnvelope
        yield* expectRefused(
          ["raft", {}, { purpose: "Raft" }, { purpose: "raft", replace: 1 }],
          admin.rotateDek
        )
        yield* expectRefused([{ purpose: "raft" }], admin.activeDek)
        yield* expectRefused(["old", [{ name: "old" }]], admin.removeSlots)
        yield* expectRefused([{ isLearner: true }, { role: "learner" }], (yield* ClusterAdmin).add)
        yield* expectRefused([undefined, {}, "\ud800"], (input) => withLock(input, Effect.succeed))
        yield* expectRefused([undefined], leader)
        yield* expectRefused([{ port: 1 }], (input) => campaign("e", input, Effect.succeed))
        yield* withLock(untyped(7), () => Kv.put("b", "x"))
      }).pipe(Effect.provide([SealogLocks.layer(), SealogLocks.elections()]), Effect.provide(layer))
  )
}

describe("the promise client, called from untyped JavaScript,", () => {
  const connected = Effect.gen(function* () {
    const { address, node } = yield* servedNode
    const client = yield* Effect.promise(() => connect({ endpoints: [address] }))
    yield* Effect.addFinalizer(() => Effect.promise(client.close))
    return { client, node }
  })

  it.live(
    "refuses misspelled or unsupported options instead of ignoring them, but accepts unrelated extra fields",
    () =>
      Effect.gen(function* () {
        const { client } = yield* connected
        const selections = [
          "a/",
          Buffer.from("a/"),
          { prefx: "a/" },
          { from: "a", to: "b" },
          { span }
        ]
        const calls: ReadonlyArray<[ReadonlyArray<unknown>, (input: never) => Promise<unknown>]> = [
          [wrong.put, (input) => client.put("a", "x", input)],
          [wrong.delete, (input) => client.delete("a", input)],
          [wrong.get, (input) => client.get("a", input)],
          [[{ withExpiry: true }], (input) => Reflect.apply(client.range, client, [{}, input])],
          [wrong.txn, client.txn],
          [["\ud800", 7], client.get],
          [[...selections, 10, { key: "a" }, { offset: 1 }, { revision: 1 }], client.range],
          [[...selections, { startRevision: 1 }, { from: 1 }], client.subscribe],
          [selections, async (input) => client.watch(input)],
          [[{ ttl: 60 }, { timeout: 5 }], (input) => client.withLock("l", async () => {}, input)]
        ]
        yield* Effect.promise(async () => {
          await client.put("a", "first", untyped({ ...harmless, session: { user: "ada" } }))
          await client.put("b", "second", untyped({ lease: null }))
          for (const [inputs, call] of calls) {
            for (const input of inputs) {
              await expect(call(untyped(input)), JSON.stringify(input)).rejects.toThrow(
                /nothing was changed$/
              )
            }
          }
          const page = await client.range(untyped({ ...harmless, limit: 1, order: "asc" }))
          expect(await client.range(page)).toMatchObject({
            entries: [{ revision: 2 }],
            revision: 2
          })
          for (const stored of [await client.get("a"), undefined]) {
            expect(() => KvCompare.unchanged(untyped(stored))).toThrow(/use KvCompare.revision/)
          }
        })
      })
  )

  it.live("honours the `lease` option of a put, and the abort `signal` option of a watch", () =>
    Effect.gen(function* () {
      const { client, node } = yield* connected
      yield* SealogLeases.keep("10 minutes").pipe(
        Effect.tap(({ leaseId }) => Effect.promise(() => client.put("a", "x", { lease: leaseId }))),
        Effect.scoped,
        Effect.provideContext(node)
      )
      yield* Effect.promise(async () => {
        expect(await client.get("a")).toBeUndefined()
        const controller = new AbortController()
        const next = client.watch({ signal: controller.signal })[Symbol.asyncIterator]().next()
        await client.status()
        controller.abort(new Error("enough"))
        await expect(next).rejects.toThrow("enough")
      })
    })
  )
})

it("constructors of operations, key spans and layers throw on a misnamed option or an argument of the wrong type", () => {
  expect(() => KvOperation.put("a", "x", untyped(lease))).toThrow(/takes an object/)
  expect(() => SealogLocks.layer(untyped({ ttlMillis: 60_000 }))).toThrow(/use `ttl`/)
  expect(() => KvSpan.key(untyped(7))).toThrow(/a key must be/)
  for (const { layer } of [
    SealogCircuitBreakerStore,
    SealogKeyValueStore,
    SealogMessageStorage,
    SealogPersistedQueue,
    SealogRateLimiterStore,
    SealogRunnerStorage
  ]) {
    expect(() => layer(untyped("mine/"))).toThrow(/takes an object/)
    expect(() => layer(untyped({ keyPrefix: "mine/" }))).toThrow(/use `prefix`/)
  }
})
