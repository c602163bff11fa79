/** A caller that needs only keys receives no values. Damage is covered by `OtherCopies.test.ts`. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as KeyValueStore from "effect/persistence/KeyValueStore"
import { Kv, KvStore, SealogClient, SealogKeyValueStore } from "../../../../src/client.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { servedNode, serving } from "../../../support/ServedNode.ts"

const client = <A, E>(address: string, call: Effect.Effect<A, E, KvStore>) =>
  Effect.provide(call, SealogClient.layer({ endpoints: [address] }))

const ofEffect = <A, E>(
  address: string,
  call: (store: KeyValueStore.KeyValueStore) => Effect.Effect<A, E>
) =>
  client(
    address,
    Effect.provide(
      KeyValueStore.KeyValueStore.use(call),
      SealogKeyValueStore.layer({ prefix: "a/" })
    )
  )

const command = (line: string) => (address: string) =>
  Effect.map(
    CommandInProcess.run(`kv ${line} --prefix a/ --endpoint ${address}`.split(" ")),
    ({ stdout }) => stdout.trim()
  )

type Call = (address: string) => Effect.Effect<unknown, unknown>

const calls: ReadonlyArray<readonly [name: string, call: Call, result: unknown]> = [
  ["Kv.count", (address) => client(address, Kv.count({ prefix: "a/" })), 2],
  [
    "Kv.deleteRange",
    (address) => client(address, Kv.deleteRange({ prefix: "a/" })),
    { deletedCount: 2, revision: 3 }
  ],
  ["KeyValueStore.size", (address) => ofEffect(address, ({ size }) => size), 2],
  ["KeyValueStore.isEmpty", (address) => ofEffect(address, ({ isEmpty }) => isEmpty), false],
  ["KeyValueStore.clear", (address) => ofEffect(address, ({ clear }) => clear), undefined],
  ["kv range --count", command("range --count"), "2"],
  ["kv range --keys-only", command("range --keys-only"), "a/1\na/2"],
  ["kv delete --dry-run", command("delete --dry-run"), "would delete 2 keys; nothing was deleted"],
  ["kv delete", command("delete"), "deleted 2 keys, the last at revision 3"]
]

/** Returns the result of the call, and the values in the pages that the node has served for it. */
const observe = Effect.fnUntraced(function* (call: Call, { isEarlierRelease = false } = {}) {
  const { node } = yield* servedNode
  const store = Context.get(node, KvStore)
  yield* Effect.provideContext(Effect.andThen(Kv.put("a/1", "v"), Kv.put("a/2", "v")), node)
  let values = ""
  const range: typeof store.range = (options) =>
    Effect.tap(store.range(isEarlierRelease ? { ...options, keysOnly: false } : options), (page) =>
      Effect.sync(() => {
        values += Buffer.concat(page.entries.map(({ value }) => value))
      })
    )
  const { address } = yield* serving(Context.add(node, KvStore, { ...store, range }))
  return { result: yield* call(address), values }
})

it.live.each(calls)(
  "the operation `%s` fetches keys without their values, and still works if a node of an earlier release sends the values",
  ([, call, result]) =>
    Effect.gen(function* () {
      expect(yield* observe(call)).toEqual({ result, values: "" })
      expect(yield* observe(call, { isEarlierRelease: true })).toEqual({
        result,
        values: expect.stringContaining("v")
      })
    })
)
