/** SPEC §8: which state commits are written without waiting for more. The clock never advances here. */
import { afterEach, beforeEach, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { vi } from "vitest"
import type { GroupId } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import type { Table } from "../../../src/domain/storage/StateTransaction.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import * as LogEnvironmentLmdb from "../../../src/layers/storage/LogEnvironmentLmdb.ts"
import * as StateStoreLmdb from "../../../src/layers/storage/StateStoreLmdb.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const options = { groupId: 0 as GroupId, mapSizeBytes: 64 * Limits.mebibyte }

const stores = (directory: string, waitingBytesMax = Limits.stateWaitingBytesMax) =>
  StateStoreLmdb.layer({ ...options, waitingBytesMax }).pipe(
    Layer.provideMerge(LogEnvironmentLmdb.layer(options)),
    Layer.provide(DataDirectoryLock.layer({ directory }))
  )

const keyOf = (at: number) => Buffer.from(`key ${at}`)

const put = (table: Table, count: number, bytes = 1) =>
  Effect.map(StateStore, ({ transact }) =>
    transact((transaction) => {
      for (let at = 0; at < count; at++) transaction.put(table, keyOf(at), Buffer.alloc(bytes))
    })
  )

const isDurable = (table: Table) =>
  Effect.map(StateStore, ({ durable }) => durable.get(table, keyOf(0)) !== undefined)

const becomesDurable = (table: Table) =>
  Effect.repeat(
    Effect.andThen(
      Effect.promise(() => new Promise((resume) => setImmediate(resume))),
      isDurable(table)
    ),
    { until: (isThere) => isThere }
  )

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout"] }))
afterEach(() => void vi.useRealTimers())

describe("a commit to the state store, which buffers its disk writes,", () => {
  it.live("is not written until a flush if it is small", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* Effect.gen(function* () {
        yield* put("kv", 1)
        for (let turn = 0; turn < 50; turn++) {
          yield* Effect.promise(() => new Promise((resume) => setImmediate(resume)))
        }
        expect(yield* isDurable("kv")).toBe(false)
        yield* (yield* StateStore).flush
        expect(yield* isDurable("kv")).toBe(true)
      }).pipe(Effect.provide(stores(directory)))
    })
  )

  it.live.each([
    ["has many bytes", "kv", 5, Limits.mebibyte],
    ["has many keys", "sessions", Limits.stateWaitingCountMax / 2, 1],
    ["changes the members", "members", 1, 1]
  ] as const)("is written without waiting for a flush if it %s", ([, table, count, bytes]) =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* Effect.gen(function* () {
        yield* put(table, count, bytes)
        yield* becomesDurable(table)
      }).pipe(Effect.provide(stores(directory)))
    })
  )

  it.live("is written at once, however small, if a caller waits for buffer space", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* Effect.gen(function* () {
        yield* put("kv", 3, 100)
        yield* (yield* StateStore).room
        expect(yield* isDurable("kv")).toBe(true)
      }).pipe(Effect.provide(stores(directory, 200)))
    })
  )

  it.live(
    "is written without a flush if it changes the table `writers`, even during another write",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        yield* Effect.gen(function* () {
          yield* put("members", 1)
          yield* put("writers", 1)
          yield* becomesDurable("writers")
        }).pipe(Effect.provide(stores(directory)))
      })
  )
})
