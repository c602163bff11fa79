/**
 * A program that replaces its hand-written encoding with schemas keeps its data: the requests in its log,
 * the values in its state, and the results that its sessions have recorded. Both versions write the same
 * bytes.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { onTestFinished } from "vitest"
import * as LedgerMachine from "../../examples/embedded/LedgerMachine.ts"
import {
  KekProviderNone,
  MemoryDisk,
  NodeName,
  Replica,
  Sealog,
  SessionId,
  type StateMachine
} from "../../src/index.ts"
import * as HandWrittenLedger from "./HandWrittenLedger.ts"

type Machine = Layer.Layer<StateMachine>
type Request = typeof LedgerMachine.Request.Type

const nodeName = NodeName.make("ledger-1")
const quiet = Layer.succeed(References.MinimumLogLevel, "None")
const around = [KekProviderNone.layer, quiet] as const
const inMemory = (disk: MemoryDisk, machine: Machine) =>
  Sealog.layerMemory({ disk, nodeName }).pipe(Layer.provide([machine, ...around]))
const onLmdb = (directory: string, machine: Machine) =>
  Sealog.layer({ directory, nodeName }).pipe(Layer.provide([machine, ...around]))

const requests: ReadonlyArray<Request> = [
  { _tag: "Open", account: "ada", balance: 100 },
  { _tag: "Open", account: "carl", balance: 0 },
  { _tag: "Open", account: "ada", balance: 7 },
  { _tag: "Transfer", id: "rent", from: "ada", to: "carl", amount: 40 },
  { _tag: "Transfer", id: "more", from: "ada", to: "carl", amount: 61 }
]
const sessionId = SessionId.make("5e".repeat(16))
const ofSession = { sessionId, sequence: 1 }
const gift: Request = { _tag: "Transfer", id: "gift", from: "carl", to: "ada", amount: 1 }

const byHand = Effect.gen(function* () {
  const replica = yield* Replica
  yield* replica.openSession(sessionId)
  for (const request of requests) yield* replica.propose(HandWrittenLedger.encode(request))
  yield* replica.proposeOnce(HandWrittenLedger.encode(gift), ofSession)
})

const bySchema = Effect.gen(function* () {
  const replica = yield* Replica
  const ledger = yield* LedgerMachine.machine.replica
  yield* replica.openSession(sessionId)
  for (const request of requests) yield* Effect.result(ledger.propose(request))
  yield* ledger.proposeOnce(gift, ofSession)
})

/** Asserts the balances, and that earlier requests are recognized and not applied again. */
const assertLedger = Effect.gen(function* () {
  const { propose, proposeOnce, read } = yield* LedgerMachine.machine.replica
  expect(yield* read({ _tag: "Balance", account: "ada" })).toEqual({ _tag: "Done", balance: 61 })
  expect(yield* read({ _tag: "Total" })).toEqual({ _tag: "Done", balance: 100 })
  expect(yield* propose(requests[3]!), "the transfer again").toEqual({ _tag: "Done", balance: 60 })
  expect(yield* proposeOnce(gift, ofSession), "recorded").toEqual({ _tag: "Done", balance: 39 })
  expect(yield* Effect.flip(propose(requests[0]!))).toBeInstanceOf(LedgerMachine.AccountExists)
  expect(yield* read({ _tag: "Total" })).toEqual({ _tag: "Done", balance: 100 })
})

it.live(
  "the ledger example with schemas reads a data directory written by its version with hand-written codecs",
  () => {
    const directory = mkdtempSync(join(tmpdir(), "sealog-ledger-"))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    return Effect.gen(function* () {
      yield* Effect.provide(byHand, onLmdb(directory, HandWrittenLedger.layer))
      yield* Effect.provide(assertLedger, onLmdb(directory, LedgerMachine.layer))
    })
  }
)

it.effect(
  "the ledger example with schemas rebuilds the same balances from a log written by its version with hand-written codecs",
  () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* Effect.provide(byHand, inMemory(disk, HandWrittenLedger.layer))
      disk.crash({ keptCommits: 0 })
      expect(disk.tables.kv.range({}), "nothing is left of its state").toEqual([])
      yield* Effect.provide(assertLedger, inMemory(disk, LedgerMachine.layer))
    })
)

it.effect("the ledger example stores the same bytes with schemas as with hand-written codecs", () =>
  Effect.gen(function* () {
    const [one, other] = [new MemoryDisk(), new MemoryDisk()]
    yield* Effect.provide(byHand, inMemory(one, HandWrittenLedger.layer))
    yield* Effect.provide(bySchema, inMemory(other, LedgerMachine.layer))
    // Arbitrary bytes can precede and follow the JSON payloads.
    const payloads = (disk: MemoryDisk) =>
      [...disk.entries.values()]
        .map((bytes) => /\{"_tag"[^}]*\}/.exec(Buffer.from(bytes).toString("latin1"))?.[0])
        .filter((payload) => payload !== undefined)
    expect(payloads(one)).toHaveLength(6)
    expect(payloads(other)).toEqual(payloads(one))
    for (const table of ["kv", "sessions"] as const) {
      expect(one.tables[table].range({}).length).toBeGreaterThan(0)
      expect(other.tables[table].range({})).toEqual(one.tables[table].range({}))
    }
  })
)
