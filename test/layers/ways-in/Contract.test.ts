/** Every way in gives the answers of one model, for keys and values at and around every limit. */
import { createHash } from "node:crypto"
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as RpcClient from "effect/rpc/RpcClient"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { connect, SealogClient } from "../../../src/client.ts"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import {
  KvSpan,
  KvStore,
  LeaseId,
  Leases,
  MemoryDisk,
  NodeName,
  Sealog,
  Watch
} from "../../../src/index.ts"
import * as ByteArguments from "../../../src/layers/base/calls/ByteArguments.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import * as WatchClient from "../../../src/layers/client/WatchClient.ts"
import { kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { servedGateway } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"
import {
  type Bounds,
  type Compare,
  isInside,
  keyBytesMax,
  Model,
  type Operation,
  type Step,
  startMillis,
  ttlSecondsMax,
  valueBytesMax
} from "./Model.ts"
import * as Ways from "./Ways.ts"

const seed = Number(process.env.CONTRACT_SEED ?? 1)

const utf8 = (text: string) => Buffer.from(text).toString("latin1")
const oddTexts = [
  ..."a A - -v --help -Xk3v9Q / a/ /a a//b . .. a/../b % %2F %25 %ff + a+b a; a;b=c ?&=# \\\"' true".split(
    " "
  ),
  " a b ",
  "a\r\n",
  "\0",
  "a\0",
  "\xff",
  "\xc3\x28",
  "\xed\xa0\x80",
  utf8("\ufeffİ🔑"),
  utf8("\ufffd")
]
const longKeys = [
  ...[100, 101, keyBytesMax - 1, keyBytesMax, keyBytesMax + 1].map((size) => "k".repeat(size)),
  ...["/", "%", "\xff"].map((byte) => byte.repeat(keyBytesMax)),
  utf8("é".repeat(keyBytesMax / 2)),
  utf8("é".repeat(keyBytesMax / 2 + 1))
]
const keys = [...oddTexts, ...longKeys]
const values = ["", ...oddTexts]

const inADay = startMillis + 86_400_000
const put = (key: string, value: string, expiry = {}): Operation => ({
  ...expiry,
  _tag: "Put",
  key,
  value,
  isLeased: false
})
const txn = (onSuccess: ReadonlyArray<Operation>): Step => ({
  _tag: "Txn",
  compares: [],
  onSuccess,
  onFailure: []
})

function* roundTrip(model: Model, key: string, value: string): Iterable<Step> {
  yield put(key, value)
  yield { _tag: "Get", key }
  yield { _tag: "Watch", key, revision: model.revision }
}

/** Uses each key and each small value once, whatever the seed. */
function* everyKey(model: Model, sample = keys): Iterable<Step> {
  for (const [at, key] of sample.entries())
    yield* roundTrip(model, key, values[at % values.length]!)
}

function* otherLimits(model: Model): Iterable<Step> {
  yield* roundTrip(model, "large", "v".repeat(valueBytesMax - 1))
  yield* roundTrip(model, "large", "\xff".repeat(valueBytesMax))
  // This is the largest value in JSON, which needs six bytes for each NUL.
  yield txn([put("large", "\0".repeat(valueBytesMax))])
  yield put("large", "v".repeat(valueBytesMax + 1))
  yield { _tag: "Delete", key: "large" }
  yield txn([put("", "x")])
  yield { _tag: "Watch", key: "", revision: 1 }
  for (const length of [0, 128, 129])
    yield txn(Array.from({ length }, (_, at) => ({ _tag: "Get", key: `${at}` })))
  for (const limit of [0, 1, 10_000, 10_001]) yield { _tag: "Range", bounds: { prefix: "" }, limit }
}

function* drawn(model: Model, count: number): Iterable<Step> {
  const { below } = seededNumbers(seed)
  const pick = <A>(items: ReadonlyArray<A>): A => items[below(items.length)]!
  const some = <A>(draw: () => A) => Array.from({ length: below(3) }, draw)
  const operation = (key = pick(keys)) =>
    pick<Operation>([
      put(key, pick(values)),
      put(key, pick(values), { expiresAt: inADay + below(3) }),
      { _tag: "Put", key, value: pick(values), isLeased: true },
      { _tag: "Get", key, stale: below(2) === 0 },
      { _tag: "Delete", key }
    ])
  const compare = (key = pick(keys)) => {
    const operator = pick(["equal", "notEqual", "less", "greater"] as const)
    const { revision = 0, value = "" } = model.values.get(key) ?? {}
    return pick<Compare>([
      { _tag: "Exists", key, exists: below(2) === 0 },
      { _tag: "Revision", key, operator, revision: revision + below(2) },
      { _tag: "Value", key, operator, value: pick([value, pick(values)]) }
    ])
  }
  /** The bits of `subset` choose the bounds. Most bounds lie near `key`, so that they overlap. */
  const boundsNear = (key: string, subset: number): Bounds => {
    const start = () => key.slice(0, pick([0, 1, 1, 2, keyBytesMax]))
    return {
      ...(subset & 1 ? { prefix: pick([start(), start(), pick(keys)]) } : {}),
      ...(subset & 2 ? { from: pick([start(), key, pick(keys)]) } : {}),
      ...(subset & 4 ? { until: pick([start(), `${key.slice(0, 2)}\xff`, pick(keys)]) } : {})
    }
  }
  for (let at = 0; at < count; at++) {
    const { key, revision } = pick(model.history)
    const bounds = boundsNear(key, at % 8)
    const continuation = pick([undefined, undefined, key, pick(model.history).key])
    yield {
      _tag: "Range",
      bounds,
      limit: pick([1, 2, 5, 100]),
      continuation,
      reverse: below(2) === 0,
      keysOnly: below(3) === 0,
      stale: below(2) === 0
    }
    if (isInside(key, bounds)) yield { _tag: "Watch", bounds, revision: 1 + below(revision) }
    yield pick<Step>([
      operation(),
      operation(),
      {
        _tag: "Txn",
        compares: some(compare),
        onSuccess: some(operation),
        onFailure: some(operation)
      },
      { _tag: "Watch", key, revision: 1 + below(revision) }
    ])
  }
}

/** HTTP has no route for these calls. */
function* wholeRanges(): Iterable<Step> {
  const selections: ReadonlyArray<Bounds> = [
    {},
    { prefix: "" },
    { prefix: "a", until: "" },
    { prefix: "k".repeat(keyBytesMax + 1) },
    { prefix: "a", from: "a/", until: "a;" },
    { from: "z", until: "a" },
    { until: "." },
    { prefix: "\xff" }
  ]
  for (const bounds of selections)
    for (const _tag of ["Count", "DeleteRange", "Count"] as const) yield { _tag, bounds }
}

function* httpSteps(model: Model): Iterable<Step> {
  yield* everyKey(model)
  yield* otherLimits(model)
  yield* drawn(model, 200)
}

function* allSteps(model: Model): Iterable<Step> {
  yield* httpSteps(model)
  yield* wholeRanges()
  for (const key of ["", "new", "\xff", "k".repeat(keyBytesMax + 1)])
    for (const value of ["", utf8("\ufeffİ🔑"), "\0"]) yield { _tag: "Modify", key, value }
}

function* sampleSteps(model: Model): Iterable<Step> {
  yield* everyKey(model, ["-v", "..", "%", "a\0", "\xff", "/", "k".repeat(keyBytesMax)])
  yield* roundTrip(model, "large", "\xff".repeat(valueBytesMax))
  yield { _tag: "Delete", key: "large" }
  yield* drawn(model, 40)
  yield* wholeRanges()
}

/** Replaces long strings with digests, so that a failure is readable. */
const brief = (data: object): string =>
  JSON.stringify(data, (_, field) =>
    typeof field === "string" && field.length > 40
      ? `${field.slice(0, 4)}… ${field.length} bytes, ${createHash("sha256").update(field).digest("base64")}`
      : field
  )

const check = Effect.fnUntraced(function* (way: Ways.Way, stepsOf: typeof allSteps) {
  const [store, watch, leases] = yield* Effect.all([KvStore, Watch, Leases])
  yield* watch.keep({})
  const { leaseId } = yield* leases.grant({
    leaseId: LeaseId.make("ab".repeat(16)),
    ttlMillis: 3_600_000
  })
  const model = new Model()
  const send = (through: Ways.Way, step: Step) =>
    Effect.promise(async () => {
      const answer = await through(step, leaseId).catch((error) => ({
        error: error._tag ?? `${error}`
      }))
      const context = `CONTRACT_SEED=${seed} npm test -- test/layers/ways-in: ${brief(step)}`
      expect(JSON.parse(brief(Ways.normalize(answer))), context).toEqual(
        JSON.parse(brief(model.apply(step)))
      )
    })
  for (const step of stepsOf(model)) yield* send(way, step)
  // Read the store directly, because a way could make the same mistake in writing and in reading.
  const direct = Ways.services(store, watch)
  const everything: Step = { _tag: "Range", bounds: { prefix: "" }, limit: 10_000 }
  yield* send(direct, everything)
  yield* leases.revoke(leaseId)
  model.apply(txn([...model.leasedKeys].map((key) => ({ _tag: "Delete", key }))))
  yield* send(direct, everything)

  const key = "k".repeat(keyBytesMax)
  for (const stepOf of [
    (operation: Operation): Step => operation,
    (operation: Operation) => txn([operation])
  ]) {
    const write = (expiry: object) => send(way, stepOf(put(key, "v", expiry)))
    const inSeconds = Math.floor(inADay / 1_000)
    yield* Effect.forEach(
      [{ ttlSeconds: 0 }, { ttlSeconds: ttlSecondsMax + 1 }, { expiresAt: inSeconds }],
      write
    )

    const before = yield* Clock.currentTimeMillis
    yield* write({ ttlSeconds: ttlSecondsMax })
    const stored = yield* store.get(Buffer.from(key), { withExpiry: true })
    const writtenAt = stored!.expiresAt! - 1_000 * ttlSecondsMax
    expect(writtenAt >= before && writtenAt <= (yield* Clock.currentTimeMillis)).toBe(true)

    yield* write({ expiresAt: inADay })
    yield* send(way, { _tag: "Get", key })
    yield* write({ expiresAt: before - 60_000 })
    model.apply({ _tag: "Delete", key })
    yield* send(way, { _tag: "Get", key })
    yield* send(way, { _tag: "Watch", key, revision: model.revision })
  }
})

const ownServices = Effect.zipWith(KvStore, Watch, Ways.services)

const remote = (
  open: (address: string) => Effect.Effect<Ways.Way, unknown, SealogClient.Services | Scope.Scope>,
  stepsOf = allSteps
) =>
  Effect.flatMap(servedNode, ({ address }) =>
    Effect.flatMap(open(address), (way) => check(way, stepsOf)).pipe(
      Effect.scoped,
      Effect.provide(SealogClient.layer({ endpoints: [address] }))
    )
  )

const embedded = () =>
  Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") }).pipe(
    Layer.provide([kek(), Layer.succeed(References.MinimumLogLevel, "None")])
  )

describe("the key-value behavior that every API must share with a reference model", () => {
  it.live("holds for the embedded store", () =>
    Effect.flatMap(ownServices, (way) => check(way, allSteps)).pipe(Effect.provide(embedded()))
  )

  it.live("holds for the Effect client", () => remote(() => ownServices))

  // The other remote ways take the direct path after their first frame.
  it.live(
    "holds for the Effect client when all its requests go through RPC instead of direct messages",
    () =>
      remote((address) =>
        Effect.gen(function* () {
          const way = yield* Endpoints.make([Endpoint.parse(address)!])
          // A request with a header always goes through RPC.
          const ask: typeof way.ask = (repeat, call) =>
            RpcClient.withHeaders(way.ask(repeat, call), { path: "rpc" })
          const services = Layer.merge(KvStoreClient.layer, WatchClient.layer).pipe(
            Layer.provide(
              Layer.succeed(ClientTransport, { way: { ...way, ask }, deadlineMillis: 30_000 })
            )
          )
          const context = yield* Layer.build(Layer.fresh(services))
          const [store, watch] = yield* Effect.provideContext(Effect.all([KvStore, Watch]), context)
          return Ways.services(ByteArguments.kvStore(store), ByteArguments.watch(watch))
        })
      )
  )

  it.live("holds for the promise client", () =>
    remote((address) =>
      Effect.acquireRelease(
        Effect.promise(() => connect({ endpoints: [address] })),
        ({ close }) => Effect.promise(close)
      ).pipe(Effect.map(Ways.promises))
    )
  )

  it.live("holds for the HTTP gateway", () =>
    remote(() => Effect.map(servedGateway(), ({ ask }) => Ways.http(ask)), httpSteps)
  )

  it.live("holds for the command line, on a sample of the operations", () =>
    remote(
      (address) =>
        Effect.map(temporaryDirectory, (directory) =>
          Ways.commandLine(address, `${directory}/value`)
        ),
      sampleSteps
    )
  )

  it.live(
    "includes a range read of a key of the maximum length, and a watch of that key with the span that earlier clients send",
    () =>
      Effect.gen(function* () {
        const [store, watch] = yield* Effect.all([KvStore, Watch])
        const key = "k".repeat(keyBytesMax)
        yield* watch.keep({})
        const { revision: from } = yield* store.put(Buffer.from(key), Buffer.of())
        expect((yield* store.range({ span: KvSpan.key(key), limit: 9 })).entries).toHaveLength(1)
        const sets = watch.changes({ span: KvSpan.between(key, `${key}\0`), from })
        expect(yield* Stream.runCollect(Stream.take(sets, 1))).toMatchObject([{ revision: from }])
      }).pipe(Effect.provide(embedded()))
  )
})
