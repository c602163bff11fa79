/** One call reads a page, within its bounds and in the order that it asked for. */
import { type AddressInfo, createServer, connect as dial } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { connect, SealogClient } from "../../../../src/client.ts"
import { KvApi } from "../../../../src/domain/server/api/KvApi.ts"
import * as WaiterKey from "../../../../src/domain/store/lease/WaiterKey.ts"
import { Kv, KvOperation, KvSpan, KvStore, KvValues, SealogLeases } from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const filled = Effect.gen(function* () {
  const keys = ["d", "e/", "e/1", "e/2", "e/3", "e/4", "e0"]
  yield* Kv.txn({ onSuccess: keys.map((key, at) => KvOperation.put(key, `${at}`)) })
  return yield* KvValues.make({ prefix: "e/", value: Schema.Int })
})
const keysOf = ({ entries }: { readonly entries: ReadonlyArray<{ readonly key: string }> }) =>
  entries.map(({ key }) => key)
const defectOf = (call: Effect.Effect<unknown, unknown, KvStore>) =>
  Effect.catchDefect(call, Effect.succeed)

const pagesOf = Effect.fnUntraced(function* (
  view: KvValues.View<number>,
  options: KvValues.PageOptions
) {
  const pages = [yield* KvValues.page(view, options)]
  while (pages.at(-1)!.next)
    pages.push(yield* KvValues.page(view, { ...options, after: pages.at(-1)!.next }))
  return pages.map(keysOf)
})

it.effect.each([false, true])(
  "Kv.page and KvValues.page return the same entry as `find`; withExpiry: %s",
  (withExpiry) =>
    Effect.gen(function* () {
      const view = yield* filled
      expect(yield* Kv.page({ prefix: "e/", from: "e/4", limit: 1, withExpiry })).toStrictEqual({
        entries: [yield* Kv.find("e/4", { withExpiry })],
        revision: 1
      })
      expect(yield* KvValues.page(view, { from: "4", limit: 1, withExpiry })).toStrictEqual({
        entries: [yield* view.find("4", { withExpiry })],
        revision: 1
      })
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "KvValues.page takes and returns keys without the prefix, including the empty key, also on a copy of the KvValues object",
  () =>
    Effect.gen(function* () {
      const view = yield* filled
      expect(yield* pagesOf(view, { until: "2", limit: 1 })).toEqual([[""], ["1"]])
      expect(
        yield* pagesOf({ ...view }, { from: "1", until: "4", limit: 2, reverse: true })
      ).toEqual([["3", "2"], ["1"]])
    }).pipe(Effect.provide(quietNode()))
)

it.effect.each([false, true])(
  "Kv.page and KvValues.page return no key outside `from` and `until`, even if the cursor `after` is forged; reverse: %s",
  (reverse) =>
    Effect.gen(function* () {
      const view = yield* filled
      const read = (after: string | null) =>
        Effect.all([
          Kv.page({ from: "e/2", until: "e/4", limit: 9, reverse, after }),
          KvValues.page(view, { from: "2", until: "4", limit: 9, reverse, after })
        ]).pipe(Effect.map((pages) => pages.flatMap(keysOf)))
      const all = reverse ? ["e/3", "e/2", "3", "2"] : ["e/2", "e/3", "2", "3"]
      const forge = (key: string) => `p1_${Buffer.from(key, "latin1").toString("base64url")}`
      const [before, beyond] = reverse ? ["\xff", "\0"] : ["\0", "\xff"]
      for (const after of [null, "", forge(before)]) expect(yield* read(after)).toEqual(all)
      expect(yield* read(forge(beyond))).toEqual([])
      expect(keysOf(yield* Kv.page({ limit: 9, reverse, after: forge("") }))).toHaveLength(7)
      for (const after of ["e/2", "p1_!", "\ud800", forge("k".repeat(1_025)), [forge("d")], 7])
        expect((yield* Effect.flip(read(after as string)))._tag).toBe("SchemaError")
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "Kv.page and KvValues.page refuse invalid options, and KvValues.page refuses an object that is not from KvValues.make",
  () =>
    Effect.gen(function* () {
      const view = yield* filled
      for (const options of [
        undefined,
        "e/",
        {},
        { limit: 1, newest: true },
        { limit: 1, cursor: undefined },
        { limit: 1, reverse: "false" }
      ]) {
        expect(yield* defectOf(Kv.page(options as never))).toBeInstanceOf(TypeError)
        expect(yield* defectOf(KvValues.page(view, options as never))).toBeInstanceOf(TypeError)
      }
      expect((yield* Effect.flip(KvValues.page(view, { limit: 0 })))._tag).toBe(
        "RangeLimitOutOfRange"
      )
      expect(`${yield* defectOf(KvValues.page({} as never, { limit: 1 }))}`).toContain(
        "KvValues.make"
      )
    }).pipe(Effect.provide(quietNode()))
)

it.effect(
  "KvValues does not list, count or delete the keys of lock waiters, but includes a leased value with a similar key",
  () =>
    Effect.gen(function* () {
      const view = yield* filled
      const { leaseId: lease } = yield* SealogLeases.keep("1 hour")
      const record = `3/${"a".repeat(32)}`
      yield* view.put(record, 9, { lease })
      const waiters = Array.from("0123456789", (digit) => `e/2/${WaiterKey.idOf(digit.repeat(32))}`)
      for (const [at, key] of waiters.entries())
        yield* Kv.put(key, at < 5 ? "" : "a candidate", { lease })
      expect(yield* pagesOf(view, { limit: 2 })).toEqual([
        ["", "1"],
        ["2", "3"],
        [record, "4"]
      ])
      expect(yield* pagesOf(view, { limit: 4, reverse: true })).toEqual([
        ["4", record, "3", "2"],
        ["1", ""]
      ])
      expect(yield* KvValues.count(view)).toBe(6)
      expect(yield* KvValues.deleteRange(view, { all: true })).toMatchObject({ deletedCount: 6 })
      for (const key of waiters) expect(yield* Kv.getText(key)).toBeDefined()
    }).pipe(Effect.scoped, Effect.provide(quietNode()))
)

it.effect(
  "listing with `reverse` dies with a TypeError if the store ignores that option, even if no key matches",
  () =>
    Effect.gen(function* () {
      const view = yield* filled
      for (const call of [
        Kv.page({ prefix: "none/", limit: 1, reverse: true }),
        KvValues.page(view, { limit: 1, reverse: true }),
        Stream.runHead(Kv.entries("e/", { reverse: true }))
      ])
        expect(`${yield* defectOf(call)}`).toMatch(/^TypeError: .*must obey `reverse`/)
      expect(keysOf(yield* Kv.page({ limit: 1 }))).toEqual(["d"])
    }).pipe(
      Effect.updateService(KvStore, (store) => ({
        ...store,
        range: (options) => store.range({ ...options, reverse: undefined })
      })),
      Effect.provide(quietNode())
    )
)

it("the schema of the KvRange request rejects `reverse` combined with `skipsDamaged`", () => {
  const isValid = Schema.is(KvApi.requests.get("KvRange")!.payloadSchema)
  const payload = { span: KvSpan.all, limit: 1, stale: false, reverse: true }
  expect([isValid(payload), isValid({ ...payload, skipsDamaged: true })]).toEqual([true, false])
})

it.live(
  "the Promise client's `entries` obeys `reverse` and `keysOnly`, and Kv.entries works as the callback of Array.map",
  () =>
    Effect.gen(function* () {
      const { address, node } = yield* servedNode
      yield* Effect.provideContext(filled, node)
      const lists = Effect.forEach(["d", "e0"].map(Kv.entries), Stream.runCollect)
      expect(yield* Effect.provideContext(lists, node)).toEqual([[["d", "0"]], [["e0", "6"]]])
      const client = yield* Effect.acquireRelease(
        Effect.promise(() => connect({ endpoints: [address] })),
        ({ close }) => Effect.promise(close)
      )
      const pairs = client.entries("e/", { reverse: true, keysOnly: true })
      expect(yield* Stream.runCollect(Stream.fromAsyncIterable(pairs, String))).toEqual(
        ["e/4", "e/3", "e/2", "e/1", "e/"].map((key) => [key, ""])
      )
    })
)

it.live("Kv.page transfers under 20 KB to read the last two of 1,500 values of 2 KB", () =>
  Effect.gen(function* () {
    const { endpoint, node } = yield* servedNode
    for (let from = 1_000; from < 2_500; from += 100) {
      const onSuccess = Array.from({ length: 100 }, (_, at) =>
        KvOperation.put(`event/${from + at}`, "v".repeat(2_048))
      )
      yield* Effect.provideContext(Kv.txn({ onSuccess }), node)
    }
    let bytes = 0
    const relay = createServer((client) => {
      const server = dial(endpoint)
      for (const [from, to] of [
        [client, server],
        [server, client]
      ] as const) {
        from.on("error", () => to.destroy()).pipe(to)
        from.on("data", ({ length }) => {
          bytes += length
        })
      }
    })
    yield* Effect.acquireRelease(
      Effect.callback<void>(
        (resume) => void relay.listen(0, "127.0.0.1", () => resume(Effect.void))
      ),
      () => Effect.sync(() => relay.close())
    )
    const page = yield* Effect.provide(
      Kv.page({ prefix: "event/", limit: 2, reverse: true }),
      SealogClient.layer({ endpoints: [`127.0.0.1:${(relay.address() as AddressInfo).port}`] })
    )
    expect(keysOf(page)).toEqual(["event/2499", "event/2498"])
    expect(bytes).toBeGreaterThan(4_096)
    expect(bytes).toBeLessThan(20_000)
  })
)
