/** The store that `open` returns encrypts itself, and saves a backup. */
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import { afterAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { Scanner } from "../../../../scripts/processes/Scanner.ts"
import { open } from "../../../../src/index.ts"
import { succeed } from "../../../support/ProcessSealog.ts"

const folder = mkdtempSync(join(tmpdir(), "sealog-jobs-"))
afterAll(() => rmSync(folder, { recursive: true }))
const kekFile = join(folder, "kek")
writeFileSync(kekFile, Buffer.alloc(32, 1), { mode: 0o600 })

const scanner = new Scanner(["secret-name", "secret-value"])
const keyCount = 400

/** Opens a plaintext store of 4 MB that has a KEK. */
async function plaintextStore() {
  const directory = join(mkdtempSync(join(folder, "app-")), "data")
  const store = await open({ directory, kekFile, plaintext: true })
  onTestFinished(store.close)
  const value = "secret-value".repeat(800)
  await Promise.all(
    Array.from({ length: keyCount }, (_, at) => store.put(`secret-name/${at}`, value))
  )
  return { directory, store, to: join(dirname(directory), "backup") }
}

it("encryptEverything loses no concurrent put, and a later backup restores", async () => {
  const { directory, store, to } = await plaintextStore()
  let [isOver, putCount] = [false, 0]
  const writer = (async () => {
    while (!isOver) await store.put(`secret-name/new/${putCount++}`, "secret-value")
  })()
  const result = await store.encryptEverything().finally(() => {
    isOver = true
  })
  await writer
  expect(result).toMatchObject({ isClean: true, cutover: { cutoverIndex: expect.any(Number) } })
  expect(await store.saveSnapshot({ to })).toMatchObject({ bytes: expect.any(Number) })
  await expect(store.saveSnapshot({ to })).rejects.toMatchObject({ _tag: "SnapshotNotWritten" })
  await store.close()
  expect(scanner.searchDirectory(dirname(directory))).toEqual([])
  const restored = `${directory}-restored`
  const flags = ["--data-dir", restored, "--name", "n1", "--kek-file", kekFile]
  await Effect.runPromise(succeed("snapshot", "restore", to, ...flags))
  await using copy = await open({ directory: restored, kekFile })
  expect(await copy.count()).toBe(keyCount + putCount)
})

it("open encrypts a plaintext directory once plaintext: true is gone, and logs to stderr", async () => {
  const { directory, store } = await plaintextStore()
  await store.close()
  const stderr = vi.spyOn(console, "error").mockImplementation(() => {})
  onTestFinished(stderr.mockRestore)
  await using again = await open({ directory, kekFile })
  expect(scanner.searchDirectory(directory)).toEqual([])
  expect(await again.count()).toBe(keyCount)
  expect(stderr.mock.calls.flat().join(" ")).toMatch(/step 3 of 6, cutover.*no plaintext is left/)
})

it("a call without a KEK or with wrong options changes nothing", async () => {
  await using store = await open({ memory: true })
  await expect(store.encryptEverything()).rejects.toMatchObject({ _tag: "KekUnavailable" })
  await expect(store.encryptEverything({ dryRun: true })).rejects.toThrow(TypeError)
  await expect(store.saveSnapshot("backup")).rejects.toThrow(TypeError)
  await expect(store.saveSnapshot()).rejects.toThrow(TypeError)
  expect(await store.status()).toMatchObject({ phase: 0 })
})

const stopped = { _tag: "NodeStopped" }
const reason = new Error("enough")

describe.each([
  ["an abort", reason, (_store, controller) => controller.abort(reason)],
  ["close", stopped, (store) => store.close()]
] as const)("%s", (_, error, end) => {
  it("ends encryptEverything, and the next start finishes it", async () => {
    const { directory, store } = await plaintextStore()
    const controller = new AbortController()
    const outcome = store.encryptEverything({ signal: controller.signal }).catch((error) => error)
    while ((await store.status()).phase === 0) await new Promise(setImmediate)
    await end(store, controller)
    expect(await outcome).toMatchObject(error)
    await store.close()
    await using again = await open({ directory, kekFile })
    expect(scanner.searchDirectory(directory)).toEqual([])
    expect(await again.count()).toBe(keyCount)
  })

  it("ends saveSnapshot, and leaves no file", async () => {
    const { store, to } = await plaintextStore()
    const controller = new AbortController()
    const outcome = store.saveSnapshot({ to, signal: controller.signal }).catch((error) => error)
    while (readdirSync(dirname(to)).length === 1) await new Promise(setImmediate)
    // A program may exit as soon as `close` has resolved.
    await (end(store, controller) ?? outcome)
    expect(readdirSync(dirname(to))).toEqual(["data"])
    expect(await outcome).toMatchObject(error)
  })

  it("keeps a later call from beginning", async () => {
    const { store, to } = await plaintextStore()
    const controller = new AbortController()
    const { signal } = controller
    await end(store, controller)
    await expect(store.encryptEverything({ signal })).rejects.toMatchObject(error)
    await expect(store.saveSnapshot({ to, signal })).rejects.toMatchObject(error)
    expect(existsSync(to)).toBe(false)
  })
})
