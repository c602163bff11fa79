/** The client for programs without Effect. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { connect, type SubscribingClient } from "../../../src/layers/client/PromiseClient.ts"
import { servedNode } from "../../support/ServedNode.ts"

const text = (found: { readonly value: Uint8Array } | undefined) =>
  found && Buffer.from(found.value).toString()

const tagOf = (promise: Promise<unknown>) =>
  promise.then(
    () => "done",
    (error: { readonly _tag: string }) => error._tag
  )

const withClient = (body: (client: SubscribingClient) => Promise<void>) =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    yield* Effect.promise(async () => {
      await using client = await connect({ endpoints: [address], deadline: 2_000 })
      await body(client)
    })
  })

describe("a client of promises", () => {
  it.live("delivers a write that follows a subscription", () =>
    withClient(async (client) => {
      const { changes, firstRevision } = await client.subscribe({ key: "a" })
      const { revision } = await client.put("a", "1")
      const sets = changes[Symbol.asyncIterator]()
      assert.deepStrictEqual(
        [firstRevision, (await sets.next()).value.revision],
        [revision, revision]
      )
      await sets.return?.()
    })
  )

  it.live("writes, reads and compares, with text or bytes", () =>
    withClient(async (client) => {
      assert.deepStrictEqual(await client.put("a", "1"), { revision: 1 })
      const many = Array.from({ length: 300 }, (_, at) => client.put(`k${at}`, new Uint8Array(1)))
      assert.strictEqual(new Set((await Promise.all(many)).map((each) => each.revision)).size, 300)
      assert.strictEqual(text(await client.get(Buffer.from("a"))), "1")
      assert.isUndefined(await client.get("none", { stale: true }))
      const done = await client.txn({
        compares: [{ _tag: "Value", key: "a", operator: "equal", value: "1" }],
        onSuccess: [
          { _tag: "Put", key: "a", value: "2" },
          { _tag: "Get", key: "k0" }
        ]
      })
      assert.isTrue(done.succeeded)
      assert.strictEqual(done.results[1]?._tag, "Found")
      const page = await client.range({ prefix: "k", limit: 2 })
      assert.lengthOf(page.entries, 2)
      const rest = await client.range({ from: "a", until: "b" })
      assert.deepStrictEqual(rest.entries.map(text), ["2"])
      assert.isTrue((await client.delete("a")).deleted)
      assert.strictEqual((await client.status()).role, "Leader")
    })
  )

  it.live("rejects with the typed errors, and when it is told to stop waiting", () =>
    withClient(async (client) => {
      assert.strictEqual(await tagOf(client.put("", "v")), "KeyEmpty")
      const waiting = new AbortController()
      const put = client.put("k", "v", { signal: waiting.signal })
      waiting.abort()
      assert.notStrictEqual(await tagOf(put), "done")
      await client.close()
      await client.close()
      assert.strictEqual(await tagOf(client.get("k")), "NotLeader")
      assert.strictEqual(
        await tagOf(connect({ endpoints: ["127.0.0.1:1"] })),
        "EndpointUnreachable"
      )
    })
  )
})
