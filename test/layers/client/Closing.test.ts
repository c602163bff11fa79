/** `close` of the promise client waits for the writes that began before it. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { type ConnectedClient, connect, KvOperation, open } from "../../../src/index.ts"

type Options = { readonly deadline?: number }

/** A client, and a function that returns another client of its store once the first has closed. */
type Start = (options?: Options) => Promise<[ConnectedClient, () => Promise<ConnectedClient>]>

const openNew = async (options?: Options) => {
  const directory = mkdtempSync(join(tmpdir(), "sealog-closing-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const reopen = async (options?: Options) => {
    const store = await open({ directory, plaintext: true, ...options })
    onTestFinished(store.close)
    return store
  }
  return { directory, reopen, store: await reopen(options) }
}

const opened: Start = async (options) => {
  const { reopen, store } = await openNew(options)
  return [store, reopen]
}

const connected: Start = async (options) => {
  const { directory, store } = await openNew()
  return [await connect({ endpoints: [join(directory, "SOCKET")], ...options }), async () => store]
}

const tagOf = (promise: Promise<unknown>) =>
  promise.then(
    () => "done",
    (error) => error._tag
  )

const textsOf = async (client: ConnectedClient) =>
  Object.fromEntries(await Array.fromAsync(client.entries()))

describe.each([
  ["open", opened],
  ["connect", connected]
])("close of the client of %s", (_, start) => {
  it("waits for every kind of write", async () => {
    const [client, next] = await start()
    const { leaseId } = await client.leases.grant("1 hour")
    await client.put("leased", "", { lease: leaseId })
    for (const key of ["letter", "old", "range/1", "range/2"]) await client.put(key, "i")
    const append = async (text = "") => `${text}${await client.getText("letter")}`
    const writes = [
      client.put("put", "i"),
      client.delete("old"),
      client.txn({ onSuccess: [KvOperation.put("txn", "")] }),
      client.deleteRange({ prefix: "range/" }),
      client.leases.revoke(leaseId),
      ...[1, 2, 3].map(() => client.modify("count", append))
    ].map(tagOf)
    await client[Symbol.asyncDispose]()
    expect(await Promise.all(writes)).toEqual(writes.map(() => "done"))
    expect(await textsOf(await next())).toEqual({ count: "iii", letter: "i", put: "i", txn: "" })
  })

  it("waits for a grant, and for the closing of a kept lease", async () => {
    const [client, next] = await start()
    const kept = await client.leases.keep("1 hour")
    const calls = Promise.all([client.leases.grant("1 hour"), kept.close()])
    await client.close()
    const [{ leaseId }] = await calls
    expect(await (await next()).leases.list()).toMatchObject([{ leaseId }])
  })

  it("refuses a later write at once, unless the function of an earlier modify makes it", async () => {
    const [client, next] = await start()
    const kept = await client.leases.keep("1 hour")
    const mayEnd = Promise.withResolvers<void>()
    const earlier = client.modify("earlier", async () => {
      await mayEnd.promise
      void client.put("inner", "")
      return ""
    })
    const closing = client.close()
    const later = [client.put("a", ""), client.modify("b", () => ""), client.leases.grant("1 hour")]
    expect(await Promise.all(later.map(tagOf))).toEqual(later.map(() => "NotLeader"))
    await kept.close()
    mayEnd.resolve()
    await Promise.all([earlier, closing])
    expect(await textsOf(await next())).toEqual({ earlier: "", inner: "" })
  })

  it("leaves a failure to the caller of the write", async () => {
    const [client] = await start()
    const error = new Error("no")
    const failure = expect(client.modify("a", () => Promise.reject(error))).rejects.toBe(error)
    await Promise.all([client.close(), failure])
  })

  it("gives up after the deadline, and the write is then not applied", async () => {
    const [client, next] = await start({ deadline: 500 })
    const value = Promise.withResolvers<string>()
    const slow = tagOf(client.modify("slow", () => value.promise))
    await client.close()
    value.resolve("")
    expect([await slow, await textsOf(await next())]).toEqual(["NotLeader", {}])
  })

  it("does not wait for the modify whose function calls it, but completes that call", async () => {
    const [client, next] = await start()
    const closer = client.modify("count", async () => {
      let isStored = false
      void client.put("put", "").then(() => {
        isStored = true
      })
      await client.close()
      await client.status()
      return `${isStored}`
    })
    await Promise.all([closer, client.modify("count", (text) => `${text}, queued`)])
    await client.close()
    expect(await textsOf(await next())).toEqual({ count: "true, queued", put: "" })
  })

  it("waits for the writes if the function of a lock calls it", async () => {
    const [client, next] = await start()
    const outcome = Promise.withResolvers<string>()
    const holding = client.withLock("job", async () => {
      const write = tagOf(client.modify("inner", async () => ""))
      await client.close()
      outcome.resolve(await Promise.race([write, client.status().catch(() => "pending")]))
    })
    expect([await tagOf(holding), await outcome.promise]).toEqual(["LockLost", "done"])
    const other = await vi.waitFor(next, { timeout: 10_000 })
    expect(await other.getText("inner")).toBe("")
  })

  it("takes no further writes if the function of a lock calls it", async () => {
    const [client] = await start()
    const [begun, value] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
    const slow = client.modify("slow", () => value.promise)
    const holding = client.withLock("job", async () => {
      const closed = client.close()
      begun.resolve()
      await closed
    })
    await Promise.all([begun.promise, tagOf(holding)])
    expect(await tagOf(client.put("late", ""))).toBe("NotLeader")
    value.resolve("")
    await slow
  })

  it("waits inside the function of another client's modify", async () => {
    const [client, next] = await start()
    await using other = await open({ memory: true })
    await other.modify("a", async () => {
      const write = client.put("put", "")
      await client.close()
      expect(await textsOf(await next())).toEqual({ put: "" })
      return `${(await write).revision}`
    })
  })
})
