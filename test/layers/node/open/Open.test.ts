/** `open` returns the same client as `connect`, and its directory is an ordinary member's. */
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import * as Effect from "effect/Effect"
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest"
import * as DiskScan from "../../../../scripts/processes/DiskScan.ts"
import * as ProgramRun from "../../../../scripts/processes/ProgramRun.ts"
import {
  type ConnectedClient,
  connect,
  DataDirectoryLocked,
  KekMismatch,
  KekProviderFile,
  Kv,
  KvCompare,
  KvOperation,
  type LeaseId,
  LockLost,
  Member,
  MemoryDisk,
  NodeName,
  NodeStopped,
  type OpenOptions,
  OptionInvalid,
  open,
  type Revision,
  Sealog,
  TooManyProposals
} from "../../../../src/index.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import * as StoppedDirectory from "../../../support/StoppedDirectory.ts"

const folder = mkdtempSync(join(tmpdir(), "sealog-open-"))
afterAll(() => rmSync(folder, { recursive: true }))

const newDirectory = () => join(mkdtempSync(join(folder, "app-")), "data")
const newKek = (byte: number) => {
  const path = join(folder, `${byte}.kek`)
  writeFileSync(path, Buffer.alloc(32, byte), { mode: 0o600 })
  return path
}
const kekFile = newKek(1)

const errorOf = (promise: Promise<unknown>) =>
  promise.then(
    () => expect.unreachable("the call has succeeded"),
    (error) => error
  )

const hasPlaintext = async (directory: string) =>
  (await DiskScan.scan(directory, ["secret-name", "secret-value"])).some(
    ({ inLog, inState }) => inLog || inState
  )

/** Collects the lines for stderr. */
const logged = () => {
  const { mock, mockRestore } = vi.spyOn(console, "error").mockImplementation(() => {})
  onTestFinished(mockRestore)
  return () => mock.calls.flat().join(" ")
}

/** Lists the class of every byte string in a result, by its path. */
const classesOf = (result: unknown, path = ""): Array<string> => {
  if (result instanceof Uint8Array) return [`${path}: ${result.constructor.name}`]
  if (typeof result !== "object" || result === null) return []
  return Object.entries(result).flatMap(([name, part]) => classesOf(part, `${path}.${name}`))
}

const first = async <A>(items: AsyncIterable<A>) => {
  for await (const item of items) return item
  return expect.unreachable("the stream has ended")
}

let server: ConnectedClient
const served = newDirectory()
beforeAll(async () => {
  server = await open({ directory: served, kekFile })
})
afterAll(() => server.close())

describe.each<[string, () => Promise<ConnectedClient>]>([
  ["connect", () => connect({ endpoints: [join(served, "SOCKET")] })],
  ["open on a directory", () => open({ directory: newDirectory(), kekFile })],
  ["open in memory", () => open({ memory: true })]
])("the client of %s", (_, start) => {
  let store: ConnectedClient
  beforeAll(async () => {
    store = await start()
  })
  afterAll(() => store.close())

  it("writes, reads, lists, modifies and deletes keys", async () => {
    const { revision } = await store.put("a/1", "one")
    await Promise.all(Array.from({ length: 5 }, () => store.modify("a/2", (n = "") => `${n}i`)))
    const entry = (await store.find("a/1"))!
    expect(entry).toMatchObject({ value: "one", revision })
    const txn = { compares: [KvCompare.unchanged(entry)], onSuccess: [KvOperation.put("a/1", "1")] }
    expect([await store.txn(txn), await store.txn(txn)]).toMatchObject([
      { succeeded: true },
      { succeeded: false }
    ])
    expect(await Array.fromAsync(store.entries("a/"))).toEqual([
      ["a/1", "1"],
      ["a/2", "iiiii"]
    ])
    expect(await store.delete("a/1")).toMatchObject({ deleted: true })
    await store.deleteRange({ prefix: "a/" })
    expect([await store.count({ prefix: "a/" }), await store.get("a/1")]).toEqual([0, undefined])
    expect(await store.status()).toMatchObject({ nodeName: "n1", role: "Leader" })
  })

  it("has expiring keys, leases and locks", async () => {
    await store.put("b/ttl", "1", { ttl: "1 hour" })
    expect((await store.find("b/ttl"))?.expiresAt).toBeDefined()
    const lease = await store.leases.keep("10 seconds")
    await store.put("b/lease", "1", { lease: lease.leaseId })
    await lease.close()
    expect(await store.get("b/lease")).toBeUndefined()
    const inner = await store.withLock("b", () => store.withLockIfAvailable("b", async () => 1))
    expect(inner).toEqual({ acquired: false })
  })

  it("lists a range without the keys of locks", async () => {
    const page = await store.withLock("listed", () => store.range({ prefix: "listed/" }))
    expect(page.entries).toEqual([])
  })

  it("queues a burst of writes, and applies those of one key in order", async () => {
    await Promise.all(Array.from({ length: 1_000 }, (_, at) => store.put("burst", `${at}`)))
    expect(await store.getText("burst")).toBe("999")
  })

  it.each([1, 100, 70_000])(
    "returns values of %i bytes, and their keys, as a Buffer",
    async (size) => {
      const prefix = `c${size}/`
      const [key, other] = [`${prefix}1`, `${prefix}2`]
      const { changes } = await store.subscribe({ prefix })
      await store.put(key, Buffer.alloc(size, 7), { ttl: "1 hour" })
      await store.put(other, "")
      const results = {
        get: await store.get(key),
        page: await store.range({ prefix, limit: 1 }),
        expiring: await store.range({ prefix, until: other, withExpiry: true }),
        read: await store.txn({ onSuccess: [KvOperation.get(key)] }),
        write: await store.txn({ onSuccess: [KvOperation.get(key), KvOperation.delete(other)] }),
        watch: await first(changes)
      }
      expect(classesOf(results).sort()).toEqual([
        ".expiring.entries.0.key: Buffer",
        ".expiring.entries.0.value: Buffer",
        ".get.value: Buffer",
        ".page.continuation: Buffer",
        ".page.entries.0.key: Buffer",
        ".page.entries.0.value: Buffer",
        ".read.results.0.found.value: Buffer",
        ".watch.changes.0.key: Buffer",
        ".watch.changes.0.value: Buffer",
        ".write.results.0.found.value: Buffer"
      ])
    }
  )

  it("gives each watcher its own bytes", async () => {
    await store.subscribe({ key: "d" })
    const { revision } = await store.put("d", "1")
    const watchers = [1, 2].map(() => store.watch({ key: "d", revision })[Symbol.asyncIterator]())
    const next = () => Promise.all(watchers.map(async (sets) => (await sets.next()).value))
    await next()
    await store.put("d", "2")
    const [one, two] = await next()
    one.changes[0].value.fill(0)
    expect(Buffer.from(two.changes[0].value).toString()).toBe("2")
    await Promise.all(watchers.map((sets) => sets.return?.()))
  })

  it("rejects with the same errors", async () => {
    const lease = "0".repeat(32) as LeaseId
    await store.put("e", Uint8Array.of(0xff))
    const calls = {
      KeyEmpty: store.get(""),
      KeyTooLarge: store.delete("k".repeat(1_025)),
      ValueTooLarge: store.put("e", new Uint8Array(2 ** 20 + 1)),
      KeyRepeated: store.txn({ onSuccess: [KvOperation.put("e", ""), KvOperation.delete("e")] }),
      RangeLimitOutOfRange: store.range({ limit: 0 }),
      KeysNotNamed: store.deleteRange({ prefix: "" }),
      Malformed: store.getText("e"),
      LeaseUnknown: store.put("e", "", { lease }),
      LeaseTimeOutOfRange: store.leases.grant(1),
      RevisionOutOfRange: first(store.watch({ revision: -1 as Revision })),
      Compacted: first(store.watch({ revision: 1 as Revision })),
      TypeError: store.put(undefined as never, ""),
      AbortError: store.get("e", { signal: AbortSignal.abort() })
    }
    const errors = await Promise.all(Object.values(calls).map(errorOf))
    expect(errors.map((error) => error._tag ?? error.name)).toEqual(Object.keys(calls))
  })

  it("ends its pending calls at `close`, refuses later calls, and can be closed twice", async () => {
    const { changes } = await store.subscribe({ key: "f" })
    const watching = errorOf(first(changes))
    const hasLock = Promise.withResolvers<void>()
    const holding = errorOf(
      store.withLock("f", (_, signal) => {
        hasLock.resolve()
        return new Promise((end) => signal.addEventListener("abort", end))
      })
    )
    await hasLock.promise
    await Promise.all([store.close(), store.close()])
    await store.close()
    const later = [store.put("f", ""), store.get("f"), store.status(), first(store.watch())]
    expect(await holding).toMatchObject({ _tag: "LockLost" })
    for (const error of await Promise.all([watching, ...later.map(errorOf)])) {
      expect([error._tag, error.message]).toEqual(["NotLeader", expect.stringContaining("closed")])
    }
  })
})

describe("open", () => {
  const directory = newDirectory()

  it.each<[OpenOptions, string]>([
    [undefined as never, "directory"],
    [{ directory: undefined, kekFile }, "directory"],
    [{ directory: "", plaintext: true }, "directory"],
    [{ directory: "undefined/data", kekFile }, "directory"],
    [{ memory: false, plaintext: true }, "directory"],
    [{ memory: true, directory }, "directory"],
    [{ memory: "false" as never }, "memory"],
    [{ directory }, "kekFile"],
    [{ directory, kekFile: undefined }, "kekFile"],
    [{ directory, kekFile: "", plaintext: true }, "kekFile"],
    [{ directory, kekFile: "undefined/app.kek" }, "kekFile"],
    [{ directory, kekCommand: undefined, plaintext: false }, "kekCommand"],
    [{ directory, kekFile, kekCommand: "true" }, "kekCommand"],
    [{ directory, kekFile, beginSealed: false } as never, "plaintext"],
    [{ directory, kekFile, bootstrap: { n1: "127.0.0.1:1" } } as never, "bootstrap"],
    [{ directory, kekFile, join: "127.0.0.1:1" } as never, "join"],
    [{ directory, plaintext: "false" as never }, "plaintext"]
  ])(
    "rejects the options of case %#, names the wrong one, and creates nothing",
    async (options, option) => {
      const error = await errorOf(open(options))
      expect(error).toBeInstanceOf(OptionInvalid)
      expect(error.option).toBe(option)
      expect(existsSync(directory)).toBe(false)
    }
  )

  it("checks `deadline` and `lockTtl` as `connect` does, and warns of an unknown option", async () => {
    const lines = logged()
    for (const reason of ["deadline", "lockTtl"]) {
      const error = await errorOf(open({ memory: true, [reason]: -1, ["listen" as string]: "" }))
      expect(error).toMatchObject({ _tag: "ClientOptionsInvalid", reason })
    }
    expect(lines()).toContain("open ignores unknown options: listen")
  })

  it("keeps a short log, as a lone Sealog layer does unless its settings say otherwise", async () => {
    const document = new Uint8Array(2 ** 20)
    const logMebibytes = async (save: (directory: string) => Promise<unknown>) => {
      const directory = newDirectory()
      await save(directory)
      return statSync(join(directory, "log", "data.mdb")).size / 2 ** 20
    }
    const withOpen = async (directory: string) => {
      const store = await open({ directory, kekFile })
      for (let count = 0; count < 96; count++) await store.put("document", document)
      await store.close()
    }
    const withLayer = (settings: Sealog.Options["settings"]) => (directory: string) =>
      Effect.repeat(Kv.put("document", document), { times: 95 }).pipe(
        Effect.provide(Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), settings })),
        Effect.provide(KekProviderFile.layer({ path: kekFile })),
        Effect.runPromise
      )
    // The file also holds free pages, and the writes that arrive during a compaction.
    expect(await logMebibytes(withOpen)).toBeLessThan(64)
    expect(await logMebibytes(withLayer({ compactionBytes: undefined }))).toBeLessThan(64)
    expect(await logMebibytes(withLayer({ compactionBytes: 2 ** 30 }))).toBeGreaterThan(96)
  })

  it("names neither a layer nor a flag in the errors that its users meet", async () => {
    const directory = newDirectory()
    const starts: ReadonlyArray<OpenOptions> = [
      { directory: served, kekFile },
      { directory, kekCommand: "false" },
      { directory, kekFile: "/dev/null" },
      { directory, kekFile, join: "127.0.0.1:1" }
    ]
    const errors = [
      new LockLost({ name: "job" }),
      new TooManyProposals({ pendingCount: 1, pendingBytes: 1 })
    ]
    for (const options of starts) errors.push(await errorOf(open(options)))
    expect(errors.map(String).filter((text) => /layer|Effect| --\w/.test(text))).toEqual([])
  })

  it("keeps nothing of a call that has ended", async () => {
    setFlagsFromString("--expose-gc")
    await server.put("collected", "value")
    const results: Array<WeakRef<object>> = []
    for (let count = 0; count < 100; count++)
      results.push(new WeakRef((await server.get("collected"))!))
    // A weak reference holds its target until the turn ends.
    await new Promise(setImmediate)
    runInNewContext("gc")()
    expect(results.filter((result) => result.deref() !== undefined).length).toBeLessThan(10)
  })

  it("keeps several stores in memory apart", async () => {
    await using one = await open({ memory: true })
    await using two = await open({ memory: true })
    await one.put("a", "1")
    expect([await one.count(), await two.count()]).toEqual([1, 0])
  })

  it("encrypts a new directory from its first write, even after a start without its KEK file", async () => {
    const directory = newDirectory()
    const missing = await errorOf(open({ directory, kekFile: join(folder, "missing.kek") }))
    expect(missing).toMatchObject({ _tag: "KekUnavailable", reason: "missing" })
    const store = await open({ directory, kekCommand: `cat ${kekFile}`, plaintext: false })
    await store.put("secret-name", "secret-value")
    expect(await errorOf(open({ directory, kekFile }))).toBeInstanceOf(DataDirectoryLocked)
    await store.close()
    expect(await hasPlaintext(directory)).toBe(false)

    expect(await errorOf(open({ directory, kekFile: newKek(2) }))).toBeInstanceOf(KekMismatch)
    expect(await errorOf(open({ directory, plaintext: true }))).toMatchObject({
      _tag: "KekUnavailable",
      message: expect.stringContaining("from the option kekFile")
    })
    const value = await Kv.getText("secret-name").pipe(
      Effect.provide(Member.layerKv({ directory, nodeName: NodeName.make("n1") })),
      Effect.provide(KekProviderFile.layer({ path: kekFile })),
      Effect.runPromise
    )
    expect(value).toBe("secret-value")
  })

  it("keeps a directory in plaintext with a KEK and plaintext: true, and keeps writing while the command encrypts it", async () => {
    const lines = logged()
    const options = { directory: newDirectory(), nodeName: "shop" }
    {
      await using store = await open({ ...options, plaintext: true })
      await store.put("secret-name", "secret-value")
    }
    expect(lines()).not.toContain("plaintext")
    expect(await hasPlaintext(options.directory)).toBe(true)

    const store = await open({ ...options, kekFile, plaintext: true })
    const command = `encryption enable --endpoint ${options.directory}/SOCKET`
    expect(await store.status()).toMatchObject({ phase: 0 })
    let isEncrypting = true
    const encrypted = Effect.runPromise(CommandInProcess.run([...command.split(" "), "--yes"]))
    void encrypted.finally(() => (isEncrypting = false))
    let count = 0
    while (isEncrypting) await store.put(`secret-name/${count++}`, "secret-value")
    expect(await encrypted).toMatchObject({ code: 0 })
    expect(await store.count()).toBe(count + 1)
    await store.close()
    expect(await hasPlaintext(options.directory)).toBe(false)
  })

  it("rejects every call with the reason once the node has halted, and still reports its status and closes", async () => {
    const lines = logged()
    // Without the halt, the calls would be retried for longer than the test may run.
    await using store = await open({ memory: true, deadline: "1 hour" })
    const { changes } = await store.subscribe()
    const watching = errorOf(first(changes))
    const writeLog = vi.spyOn(MemoryDisk.prototype, "writeLog").mockReturnValue(new Error("EIO"))
    onTestFinished(() => writeLog.mockRestore())
    const pending = await errorOf(store.put("a", "1"))
    const later = [store.get("a"), store.withLock("a", async () => {})].map(errorOf)
    for (const error of [pending, ...(await Promise.all([watching, ...later]))]) {
      expect(error).toBeInstanceOf(NodeStopped)
      expect(error.message).toContain("EIO")
    }
    expect((await store.status()).halted?.error).toBe("LogWriteFailure")
    expect(lines()).toContain("node halted")
  })

  it("rejects with NodeHalted if the replay halts the node, and releases the directory", async () => {
    logged()
    const directory = newDirectory()
    const { state } = StoppedDirectory.environments(directory)
    const copy = `${directory}.state`
    await (await open({ directory, kekFile })).close()
    await Effect.runPromise(StoppedDirectory.replace(copy, state))
    const store = await open({ directory, kekFile })
    await store.put("a", "1")
    await store.close()
    await Effect.runPromise(StoppedDirectory.replace(state, copy))
    await Effect.runPromise(
      // The change of the node's key can add a membership entry after the put.
      StoppedDirectory.rewriteLastEntries(directory, 2, (entries) => {
        const put = entries.findLast(({ kind }) => kind === "normal")!
        const data = Buffer.from(put.data)
        data[data.length - 1]! ^= 1
        return Effect.succeed(entries.map((entry) => (entry === put ? { ...put, data } : entry)))
      })
    )
    expect(await errorOf(open({ directory, kekFile }))).toMatchObject({
      _tag: "NodeHalted",
      reason: { _tag: "RaftUnwrapFailed" }
    })
    expect(await errorOf(open({ directory, kekFile }))).not.toBeInstanceOf(DataDirectoryLocked)
  })

  it("leaves the signals and stdout to the program, and lets the process end after `close`", async () => {
    const directory = newDirectory()
    const program = join(folder, "program.mjs")
    writeFileSync(
      program,
      `import { open } from ${JSON.stringify(import.meta.resolve("../../../../src/index.ts"))}
      const listeners = () => process.eventNames().map((name) => [String(name), process.listenerCount(name)]).join()
      const before = listeners()
      const stores = [await open({ memory: true, typo: 1 }), await open(${JSON.stringify({ directory, kekFile })})]
      for (const store of stores) {
        await store.leases.keep("1 hour")
        await store.withLock("a", () => store.put("a", "1", { ttl: "1 hour" }))
      }
      console.log(listeners() === before || listeners())
      for (const store of stores) await store.close()`
    )
    const { code, stderr, stdout } = await ProgramRun.run(process.execPath, [program], {
      variables: ProgramRun.keepsCompiled
    })
    expect({ code, stdout }, stderr).toEqual({ code: 0, stdout: "true\n" })
    expect(stderr).toContain("typo")
    expect(readdirSync(directory)).not.toContain("SOCKET")
  })
})
