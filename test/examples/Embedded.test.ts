/**
 * Tests the embedded example as an embedder would: first on memory layers, with a fake key service and the
 * test clock, then as a real process on LMDB. Imports only what an embedder can import.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import * as TestClock from "effect/testing/TestClock"
import * as TestConsole from "effect/testing/TestConsole"
import { onTestFinished } from "vitest"
import * as Ledger from "../../examples/embedded/Ledger.ts"
import * as LedgerMachine from "../../examples/embedded/LedgerMachine.ts"
import { program } from "../../examples/embedded/Program.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import {
  Cutover,
  EncryptionAdmin,
  KekProvider,
  KekUnavailable,
  KeyEncryptionKey,
  MemoryDisk,
  NodeName,
  Sealog
} from "../../src/index.ts"

/** A fake remote key service that is slow and sometimes unavailable. */
class KeyService {
  calls = 0
  private readonly failures: number
  private readonly keyByte: number
  private readonly latencyMillis: number

  constructor({ failures = 0, keyByte = 7, latencyMillis = 0 }) {
    this.failures = failures
    this.keyByte = keyByte
    this.latencyMillis = latencyMillis
  }

  readonly decrypt = Effect.suspend(() => {
    this.calls += 1
    const answer =
      this.calls > this.failures
        ? Effect.sync(() => Buffer.alloc(32, this.keyByte))
        : Effect.fail("no route to the key service" as const)
    return this.latencyMillis === 0 ? answer : Effect.delay(answer, this.latencyMillis)
  })
}

/** The asynchronous KEK provider that an embedder would write for it. It retries for a limited time. */
const kekFrom = (service: KeyService): Layer.Layer<KekProvider> => {
  const source = "kms://keys/ledger"
  return Layer.succeed(KekProvider, {
    source,
    load: service.decrypt.pipe(
      Effect.retry({ schedule: Schedule.spaced("1 second"), times: 2 }),
      Effect.mapError(() => new KekUnavailable({ source, reason: "unreachable" })),
      Effect.map((bytes) => new KeyEncryptionKey(bytes))
    )
  })
}

const nodeName = NodeName.make("ledger-1")
const ledgerOn = (disk: MemoryDisk, service = new KeyService({}), beginSealed = false) =>
  Ledger.layer.pipe(
    Layer.provideMerge(Sealog.layerMemory({ disk, nodeName, beginSealed })),
    Layer.provide([LedgerMachine.layer, kekFrom(service)])
  )

const open = (account: string, balance: number) =>
  Effect.flatMap(Ledger.Ledger, (ledger) => ledger.open({ account, balance }))
const transfer = (id: string, amount: number) =>
  Effect.flatMap(Ledger.Ledger, (ledger) =>
    ledger.transfer({ id, from: "ada", to: "carl", amount })
  )
const balance = (account: string) =>
  Effect.flatMap(Ledger.Ledger, (ledger) => ledger.balance(account))
const enableStorage = Effect.flatMap(EncryptionAdmin, (admin) => admin.enableStorageEnvelope)
const cutOver = Effect.flatMap(Cutover, (cutover) => cutover.enableRaftEnvelope)

describe("the example of a bank ledger on an embedded node, in memory,", () => {
  it.effect("keeps the total balance across a restart, and leaves no plaintext in the log", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const sealed = () => ledgerOn(disk, new KeyService({}), true)
      const first = yield* Effect.provide(program, sealed())
      expect(first).toMatchObject({ opened: 8, before: 8000, after: 8000, phase: 2, bootCount: 1 })
      expect((yield* TestConsole.logLines).join("\n")).toMatch(/phase 2: 8 accounts opened/)
      const inClear = [...disk.entries.values()].filter((bytes) => /Open|Transfer/.test(`${bytes}`))
      expect(inClear).toEqual([])

      const plain = new MemoryDisk()
      yield* Effect.provide(open("ada", 1), ledgerOn(plain))
      expect([...plain.entries.values()].some((bytes) => bytes.includes("Open"))).toBe(true)

      const second = yield* Effect.provide(program, sealed())
      expect(second).toMatchObject({ opened: 0, before: 8000, after: 8000, bootCount: 2 })
    })
  )

  it.effect("keeps acknowledged transfers from every encryption phase after a power loss", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const bring = Effect.gen(function* () {
        yield* open("ada", 100)
        yield* open("carl", 0)
        yield* transfer("plain", 10)
        yield* enableStorage
        yield* transfer("value-sealed", 10)
        yield* cutOver
        expect(yield* transfer("log-sealed", 10)).toBe(70)
      })
      yield* Effect.provide(bring, ledgerOn(disk))
      disk.crash({ keptCommits: 0 })
      const balances = Effect.all([balance("ada"), balance("carl")])
      expect(yield* Effect.provide(balances, ledgerOn(disk))).toEqual([70, 30])

      const wrongKey = ledgerOn(disk, new KeyService({ keyByte: 8 }))
      expect(yield* Effect.flip(Effect.provide(balances, wrongKey))).toMatchObject({
        _tag: "KekMismatch"
      })
    })
  )

  it.effect(
    "times a transfer out on a stalled disk, and applies it only once if it is retried",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* Effect.andThen(open("ada", 100), open("carl", 0))
        disk.logWriteMillis = 60_000
        const stuck = yield* Effect.forkChild(Effect.flip(transfer("rent", 40)), {
          startImmediately: true
        })
        yield* TestClock.adjust("9999 millis")
        expect(stuck.pollUnsafe(), "it waits").toBeUndefined()
        yield* TestClock.adjust("1 millis")
        expect(yield* Fiber.join(stuck)).toMatchObject({
          _tag: "ProposalTimedOut",
          timeoutMillis: 10_000
        })
        disk.logWriteMillis = 0
        yield* TestClock.adjust("60 seconds")
        expect(yield* transfer("rent", 40), "what is left, as the first time").toBe(60)
        expect(yield* balance("carl")).toBe(40)
      }).pipe(Effect.provide(ledgerOn(disk)))
    }
  )

  it.effect(
    "refuses invalid account operations with typed errors, and keeps the total balance",
    () =>
      Effect.gen(function* () {
        yield* open("ada", 5)
        expect(yield* Effect.flip(open("ada", 7))).toBeInstanceOf(LedgerMachine.AccountExists)
        expect(yield* Effect.flip(transfer("a", 1))).toMatchObject({ account: "carl" })
        yield* open("carl", 0)
        expect(yield* Effect.flip(transfer("b", 6))).toMatchObject({
          _tag: "InsufficientFunds",
          balance: 5
        })
        expect(yield* Effect.flip(balance("emmy"))).toBeInstanceOf(LedgerMachine.AccountUnknown)
        const refusals = [
          Effect.flip(open("Emmy!", 1)),
          Effect.flip(open("emmy", -1)),
          Effect.flip(transfer("c", 0.5))
        ]
        for (const refused of refusals) {
          expect(yield* refused).toMatchObject({ _tag: "SchemaError" })
        }
        expect(yield* Effect.flatMap(Ledger.Ledger, (ledger) => ledger.total)).toBe(5)
      }).pipe(Effect.provide(ledgerOn(new MemoryDisk())))
  )
})

describe("an embedded node with a custom KEK provider", () => {
  it.effect("delays its start while the provider retries an unreachable key service", () =>
    Effect.gen(function* () {
      const service = new KeyService({ failures: 1, latencyMillis: 200 })
      const built = yield* Effect.forkScoped(Layer.build(ledgerOn(new MemoryDisk(), service)), {
        startImmediately: true
      })
      yield* TestClock.adjust("1399 millis")
      expect(service.calls).toBe(2)
      expect(built.pollUnsafe(), "the node does not start without its key").toBeUndefined()
      yield* TestClock.adjust("1 millis")
      const context = yield* Fiber.join(built)
      expect(yield* Effect.provideContext(enableStorage, context)).toMatchObject({
        wasAlreadyActive: false
      })
    })
  )

  it.effect("fails to start with the provider's KekUnavailable if the provider gives up", () =>
    Effect.gen(function* () {
      const service = new KeyService({ failures: 3, latencyMillis: 200 })
      const disk = new MemoryDisk()
      const start = Effect.void.pipe(Effect.provide(ledgerOn(disk, service)))
      const refused = yield* Effect.forkChild(Effect.flip(start), { startImmediately: true })
      yield* TestClock.adjust("10 seconds")
      expect(yield* Fiber.join(refused)).toMatchObject({
        _tag: "KekUnavailable",
        source: "kms://keys/ledger",
        reason: "unreachable"
      })
      expect(service.calls).toBe(3)
      expect(disk.isOpen, "everything was released").toBe(false)
    })
  )
})

describe("the example of a bank ledger on an embedded node, on LMDB,", () => {
  it("keeps its balances when it runs twice on one directory", () => {
    const directory = mkdtempSync(join(tmpdir(), "sealog-embedded-"))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const main = join(import.meta.dirname, "../../examples/embedded/main.ts")
    const run = () => {
      const options = { encoding: "utf8", timeout: hangMillis } as const
      const { status, stderr, stdout } = spawnSync(
        process.execPath,
        [main, "--data-dir", directory],
        options
      )
      expect({ status, stderr }).toEqual({ status: 0, stderr: "" })
      return stdout
    }
    const first = run()
    expect(first).toMatch(/opened 1 times, phase 2: 8 accounts opened, 0 found, 8000 in all/)
    expect(first).toMatch(/400 transfers by 4 clients, \d+ refused for lack of funds; 8000 in all/)
    const second = run()
    expect(second).toMatch(/opened 2 times, phase 2: 0 accounts opened, 8 found, 8000 in all/)
    expect(second).toMatch(/8000 in all\n$/)
  })
})
