/** The client for programs without Effect. */
import { once } from "node:events"
import { setImmediate } from "node:timers/promises"
import { format } from "node:util"
import { assert, describe, expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { type ConnectedClient, connect } from "../../../src/layers/client/PromiseClient.ts"
import { KvCompare } from "../../../src/layers/library/values/KvParts.ts"
import { servedNode } from "../../support/ServedNode.ts"

const text = (found: { readonly value: Uint8Array } | undefined) =>
  found && Buffer.from(found.value).toString()

const tagOf = (promise: Promise<unknown>) =>
  promise.then(
    () => "done",
    (error: { readonly _tag: string }) => error._tag
  )

const withClient = (body: (client: ConnectedClient, address: string) => Promise<void>) =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    yield* Effect.promise(async () => {
      await using client = await connect({ endpoints: [address], deadline: 2_000 })
      await body(client, address)
    })
  })

describe("`modify` of the promise client", () => {
  const increment = (value = "0") => `${Number(value) + 1}`

  it.live(
    "loses no update if two clients run it concurrently, and keeps the key's lease with `keepExpiry`",
    () =>
      withClient(async (client, address) => {
        await using other = await connect({ endpoints: [address] })
        const calls = Array.from({ length: 20 }, (_, at) =>
          at % 2 === 0
            ? client.modify("n", increment)
            : other.modify("n", async (n) => increment(n))
        )
        expect(new Set(await Promise.all(calls)).size).toBe(20)
        expect(await client.modify("n", () => undefined)).toBeUndefined()
        expect(await client.getText("n")).toBe("20")
        const { leaseId: lease } = await client.leases.grant("1 minute")
        await client.modify("n", increment, { lease })
        await client.modify("n", increment, { keepExpiry: true })
        expect(await client.find("n", { withExpiry: true })).toMatchObject({ value: "22", lease })
      })
  )

  it.live(
    "rejects and writes nothing if its callback fails, returns a value of the wrong type, or calls `modify` again",
    () =>
      withClient(async (client) => {
        const error = new Error("no")
        await expect(client.modify("n", () => Promise.reject(error))).rejects.toBe(error)
        await expect(client.modify("n", () => 1 as never)).rejects.toThrow("must return a string")
        await expect(client.modify("n", "1" as never)).rejects.toThrow(TypeError)
        const nested = async () => {
          await client.get("other")
          return client.modify("n", increment)
        }
        await expect(client.modify("n", nested)).rejects.toThrow("cannot be nested")
        expect(await client.count()).toBe(0)
      })
  )
})

it.live(
  "the promise client's `close` does not wait for a `withLock` callback if that callback itself calls `close`",
  () =>
    Effect.flatMap(servedNode, ({ address }) =>
      Effect.promise(async () => {
        await using other = await connect({ endpoints: [address] })
        const client = await connect({ endpoints: [address] })
        const isFree = async () => (await other.withLockIfAvailable("a", async () => {})).acquired
        const wasFree = Promise.withResolvers<boolean>()
        const holding = client.withLock("a", async () => {
          // The wait for a function would need a timer, which cannot fire now.
          vi.useFakeTimers({ toFake: ["setTimeout"] })
          await client.close().finally(vi.useRealTimers)
          wasFree.resolve(await isFree())
        })
        expect([await tagOf(holding), await wasFree.promise]).toEqual(["LockLost", false])
        await other.withLock("a", async () => {})
      })
    )
)

describe("the promise client", () => {
  it.live(
    "delivers a write to a subscriber if the write is made right after `subscribe` resolves",
    () =>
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

  it.live(
    "runs puts, gets, transactions, range reads and deletes, with keys and values given as strings or as bytes",
    () =>
      withClient(async (client) => {
        assert.deepStrictEqual(await client.put("a", "1"), { revision: 1 })
        const many = Array.from({ length: 300 }, (_, at) => client.put(`k${at}`, new Uint8Array(1)))
        assert.strictEqual(
          new Set((await Promise.all(many)).map((each) => each.revision)).size,
          300
        )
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

  it.live(
    "returns UTF-8 values as strings from `getText` and `entries`, and `getText` rejects other bytes with Malformed",
    () =>
      withClient(async (client) => {
        await client.put("a/é", "ü")
        await client.put("b", Uint8Array.of(0xff))
        expect([await client.getText("a/é"), await client.getText("c")]).toEqual(["ü", undefined])
        expect(await tagOf(client.getText("b"))).toBe("Malformed")
        const pairs: Array<unknown> = []
        for await (const pair of client.entries("a/")) pairs.push(pair)
        expect(pairs).toEqual([["a/é", "ü"]])
        const compares = [KvCompare.unchanged((await client.find("a/é"))!)]
        expect((await client.txn({ compares, onSuccess: [] })).succeeded).toBe(true)
      })
  )

  it.live("accepts an http:// URL as an endpoint, but rejects an https:// URL", () =>
    withClient(async (_, address) => {
      await using client = await connect({ endpoints: [`http://${address}/`] })
      await client.put("a", "1")
      expect(await tagOf(connect({ endpoints: [`https://${address}`] }))).toBe(
        "ClientOptionsInvalid"
      )
    })
  )

  it.live("grants, renews and revokes a lease", () =>
    withClient(async ({ get, leases, put }) => {
      const { leaseId } = await leases.grant("1h")
      await put("a", "1", { lease: leaseId })
      expect(await leases.keepAlive(leaseId)).toEqual({ ttlMillis: 3_600_000 })
      expect(await leases.list()).toMatchObject([{ leaseId, keyCount: 1 }])
      await expect(leases.revoke({ leaseId } as never)).rejects.toThrow(TypeError)
      expect(await leases.revoke(leaseId)).toEqual({ wasThere: true })
      expect(await get("a")).toBeUndefined()
      expect(await tagOf(leases.keepAlive(leaseId))).toBe("LeaseUnknown")
      for (const ttl of [60, -1, "soon", undefined, { ttl: 5_000 }] as Array<never>) {
        expect(await tagOf(leases.grant(ttl))).toBe("LeaseTimeOutOfRange")
        expect(await tagOf(leases.keep(ttl))).toBe("LeaseTimeOutOfRange")
      }
    })
  )

  it.live(
    "holds a lease from `leases.keep` until it is revoked or closed, or the client closes, and then aborts the lease's signal",
    () =>
      withClient(async ({ leases }, address) => {
        await using holder = await connect({ endpoints: [address] })
        const [first, second] = [await holder.leases.keep("1 hour"), await holder.leases.keep("1h")]
        await first.close()
        expect([first.signal.aborted, second.signal.aborted]).toEqual([true, false])
        const { leaseId, signal } = await holder.leases.keep("1 second")
        await leases.revoke(leaseId)
        if (!signal.aborted) await once(signal, "abort")
        await holder.close()
        expect([second.signal.aborted, await leases.list()]).toEqual([true, []])
      })
  )

  it.live(
    "runs the callback of `withLockIfAvailable` if the lock is free, and returns `acquired: false` if it is held",
    () =>
      withClient(async (client) => {
        const attempt = () => client.withLockIfAvailable("job", async () => 7)
        expect(await attempt()).toEqual({ acquired: true, value: 7 })
        expect(await client.withLock("job", attempt)).toEqual({ acquired: false })
      })
  )

  describe.each(["withLock", "withLockIfAvailable"] as const)(
    "while it runs a callback under a lock with %s",
    (method) => {
      /** Starts a function that ignores its signal, and runs until `finish`. */
      const hold = async (client: ConnectedClient, signal?: AbortSignal) => {
        const [begun, end] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<void>()]
        const use = (_: unknown, own: AbortSignal) => {
          begun.resolve(own)
          return end.promise
        }
        const outcome = tagOf(client[method]("job", use, { signal }))
        return { outcome, signal: await begun.promise, finish: end.resolve }
      }
      const isFree = async (client: ConnectedClient) =>
        (await client.withLockIfAvailable("job", async () => {})).acquired

      it.live("keeps the lock after the caller aborts, until the callback has settled", () =>
        withClient(async (client) => {
          const caller = new AbortController()
          const { finish, outcome, signal } = await hold(client, caller.signal)
          caller.abort()
          expect(await outcome).not.toBe("done")
          expect([signal.aborted, await isFree(client)]).toEqual([true, false])
          finish()
          await client.withLock("job", async () => {})
        })
      )

      it.live(
        "lets the callback finish during `close`, and starts no callback that was waiting for the lock",
        () =>
          withClient(async (other, address) => {
            const client = await connect({ endpoints: [address] })
            const { finish, outcome, signal } = await hold(client)
            const waiter = tagOf(client.withLock("job", () => other.put("waiter", "ran")))
            const closing = client.close()
            expect([await outcome, await waiter]).toEqual(["LockLost", "NotLeader"])
            expect([signal.aborted, await isFree(other)]).toEqual([true, false])
            await client.put("last", "write")
            finish()
            await closing
            expect([await isFree(other), await other.get("waiter")]).toEqual([true, undefined])
          })
      )

      it.live(
        "keeps the lock if the callback outlasts `close`, but ends its watches and other leases",
        () =>
          withClient(async (client, address) => {
            await using other = await connect({ endpoints: [address] })
            const { finish } = await hold(client)
            await using lease = await client.leases.keep("1 minute")
            const watch = tagOf(client.watch({ key: "a" })[Symbol.asyncIterator]().next())
            await client.close()
            expect([await watch, await tagOf(client.get("a"))]).toEqual(["NotLeader", "NotLeader"])
            expect([lease.signal.aborted, await isFree(other)]).toEqual([true, false])
            finish()
            await other.withLock("job", async () => {})
          })
      )
    }
  )

  it.live(
    "aborts the signal of a `withLock` callback whose lock is lost, and rejects with LockLost without waiting for the callback",
    () =>
      withClient(async (client) => {
        let own: AbortSignal | undefined
        const call = client.withLock("job", async (_, signal) => {
          own = signal
          for (const { leaseId } of await client.leases.list()) await client.leases.revoke(leaseId)
          // The next lock finds that the shared lease has ended.
          await client.withLock("other", async () => {})
          await new Promise(() => {})
        })
        expect([await tagOf(call), own?.aborted]).toEqual(["LockLost", true])
      })
  )

  it.live(
    "rejects an aborted call, and rejects with a typed error for an empty key, a closed client or an unreachable node",
    () =>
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

describe("when it is aborted or closed, the promise client", () => {
  const first = <A>(items: AsyncIterable<A>) => items[Symbol.asyncIterator]().next()
  const errorsOf = async (calls: ReadonlyArray<Promise<unknown>>) =>
    (await Promise.allSettled(calls)).flatMap((end) =>
      end.status === "rejected" ? [end.reason] : []
    )
  const everyCall = (client: ConnectedClient, options: { readonly signal?: AbortSignal }) => [
    client.put("k", "v", options),
    client.delete("other", options),
    client.get("k", options),
    client.getText("k", options),
    client.range(options),
    client.txn({ onSuccess: [], ...options }),
    client.status(options),
    first(client.watch({ key: "quiet", ...options })),
    client.subscribe({ key: "quiet", ...options }).then(({ changes }) => first(changes)),
    client.withLock("job", async () => {}, options),
    client.withLockIfAvailable("job", async () => {}, options),
    client.leases.keep("1 minute", options),
    client.leases.grant("1 minute", options),
    client.leases.list(options)
  ]

  it.live.each(["before", "during"])(
    "rejects every kind of call with the AbortSignal's reason, if the signal is aborted %s the call",
    (moment) =>
      withClient(async (client) => {
        const [caller, reason] = [new AbortController(), Symbol()]
        if (moment === "before") caller.abort(reason)
        const calls = everyCall(client, { signal: caller.signal })
        caller.abort(reason)
        expect(await errorsOf(calls)).toEqual(calls.map(() => reason))
        if (moment === "before") expect(await client.put("first", "v")).toEqual({ revision: 1 })
      })
  )

  it.live(
    "ends a subscription with the AbortSignal's reason, having delivered no key outside the subscription's prefix",
    () =>
      withClient(async (client) => {
        const caller = new AbortController()
        const { changes } = await client.subscribe({ key: "a", prefix: "b", signal: caller.signal })
        const errors = errorsOf([first(changes)])
        const { revision } = await client.put("a", "1")
        await first(client.watch({ key: "a", prefix: "a", revision }))
        caller.abort("enough")
        expect(await errors).toEqual(["enough"])
      })
  )

  it.live(
    "ends a subscription with an error at `close`, without waiting for the client's deadline",
    () =>
      withClient(async (_, address) => {
        const client = await connect({ endpoints: [address], deadline: "1 hour" })
        const errors = errorsOf([first((await client.subscribe({ prefix: "none" })).changes)])
        await client.close()
        expect(String(await errors)).toContain("this client was closed")
      })
  )

  it.live(
    "rejects pending and later calls with errors that have a tag and a readable message, whenever `close` is called",
    () =>
      withClient(async (_, address) => {
        for (const turnCount of [0, 1, 2, 3, 5, 8, 13, 21, 55, 144]) {
          const client = await connect({ endpoints: [address], deadline: 2_000 })
          const start = () =>
            errorsOf([...everyCall(client, {}), first(client.entries()), client.find("\ud800")])
          const pending = start()
          for (let turn = 0; turn < turnCount; turn++) await setImmediate()
          await client.close()
          for (const error of [...(await pending), ...(await start())]) {
            expect(format(error)).toContain(`${error._tag}: ${error.message}`)
            expect(error.message).not.toMatch(/fiber/i)
          }
        }
      })
  )
})

it.live("`lockTtl` sets the lifetime of the promise client's locks, and must be in range", () =>
  withClient(async (client, address) => {
    const endpoints = [address]
    await using patient = await connect({ endpoints, lockTtl: "5m" })
    expect(await patient.withLock("a", () => patient.leases.list())).toMatchObject([
      { ttlMillis: 300_000 }
    ])
    for (const lockTtl of [60, "31 days", "soon", Number.NaN, {}]) {
      await expect(connect({ endpoints, lockTtl: lockTtl as never })).rejects.toMatchObject({
        _tag: "ClientOptionsInvalid",
        reason: "lockTtl"
      })
    }
    for (const options of [{ ttl: "5m" }, { ttlMillis: 5 }])
      await expect(client.withLock("a", async () => {}, options as never)).rejects.toThrow(
        "to `connect`"
      )
  })
)

it.live("the promise client logs to stderr, and never to stdout", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const [log, error] = (["log", "error"] as const).map((name) =>
      vi.spyOn(console, name).mockImplementation(() => {})
    )
    yield* Effect.addFinalizer(() => Effect.sync(() => vi.restoreAllMocks()))
    yield* Effect.promise(async () => {
      const options = { endpoints: [address], colour: "blue" }
      await using client = await connect(options)
      const { leaseId, signal } = await client.leases.keep("1 second")
      await client.leases.revoke(leaseId)
      if (!signal.aborted) await once(signal, "abort")
    })
    expect(log!.mock.calls).toEqual([])
    expect(error!.mock.calls.map((words) => words.join(" "))).toEqual(
      ["unknown options", "lease was lost"].map((text) => expect.stringContaining(text))
    )
  })
)
