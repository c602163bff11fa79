/** Tests state files that seal their names, in every layer of `StateStore` (SPEC §8). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { RecordCorrupted } from "../../src/domain/base/bytes/Errors.ts"
import { NameAudit } from "../../src/domain/encryption/audit/NameAudit.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import type { StateReader } from "../../src/domain/storage/StateTransaction.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { type StagedRow, StateStore } from "../../src/services/storage/StateStore.ts"
import {
  grantRow,
  keysOf,
  levelRow,
  sealingRows,
  sidecarRow,
  type TableRow
} from "../support/SealingRows.ts"
import type { DurableStores } from "./Stores.ts"

export interface SealedStores extends Pick<DurableStores, "open"> {
  /** Returns whether the disk holds this text in any state. The stores must be closed. */
  readonly holds: (text: string) => boolean
}

export const secret = "secret-name"
const nameOf = (number: number) => Buffer.from(`${secret}/${String(number).padStart(6, "0")}`)

export const rowsOf = (table: TableRow["table"], count: number): ReadonlyArray<TableRow> =>
  Array.from({ length: count }, (_, at) => ({
    table,
    key: nameOf(at),
    // In a file without checksums, any longer row of `leases` must be a record.
    value: table === "leases" ? Buffer.of(at) : Buffer.from(String(at))
  }))

const grant = grantRow("app", nameOf(0))
const named = [grant, ...rowsOf("kv", 500), ...rowsOf("leases", 20), ...rowsOf("history", 30)]

export const unlock = (...keyIds: ReadonlyArray<number>) =>
  Effect.map(StateStore, (store) => store.unlock(keysOf(...keyIds)))

export const commit = (rows: ReadonlyArray<StagedRow>) =>
  Effect.map(StateStore, ({ transact }) =>
    transact((transaction) => {
      for (const { key, table, value } of rows) {
        if (value === undefined) transaction.remove(table, key)
        else transaction.put(table, key, value)
      }
    })
  )

export const write = (rows: ReadonlyArray<StagedRow>) =>
  Effect.andThen(
    commit(rows),
    Effect.flatMap(StateStore, (store) => store.flush)
  )

/** Counts the names of the durable state. */
export const audit = Effect.gen(function* () {
  const store = yield* StateStore
  const { stored } = yield* store.snapshot
  const valueRowCount = stored.range("kv", {}).length + stored.range("history", {}).length
  const names = new NameAudit(stored, valueRowCount)
  while (!names.isComplete) names.next()
  return names.count
}).pipe(Effect.scoped)

export const sealedUnder = (keyId: number, count: number) => ({
  clearCount: 0,
  unreadableCount: 0,
  sealed: [{ keyId, count }]
})

const textsOf = (rows: ReadonlyArray<Omit<TableRow, "table">>) =>
  rows.map(({ key, value }) => `${Buffer.from(key)}=${Buffer.from(value).toString("hex")}`).join()

function expectRows(reader: StateReader, rows: ReadonlyArray<TableRow> = named): void {
  for (const table of ["kv", "leases", "history"] as const) {
    expect(textsOf(reader.range(table, {}))).toBe(
      textsOf(rows.filter((row) => row.table === table))
    )
  }
  expect(reader.get("members", grant.key)).toEqual(grant.value)
}

const expectNamed = Effect.map(StateStore, ({ reader }) => expectRows(reader))
const fill = Effect.andThen(unlock(1), write([...sealingRows(1), ...named]))

/** Stages the batches, and installs them. */
const install = (...batches: ReadonlyArray<ReadonlyArray<StagedRow>>) =>
  Effect.gen(function* () {
    const store = yield* StateStore
    const staging = yield* store.stage
    for (const rows of batches) yield* staging.write(rows)
    expectRows(yield* staging.complete)
    yield* store.install(staging, (yield* RaftLogStore).replaceState(staging.generation))
  }).pipe(Effect.scoped)

/** Returns stores that are sealed and unlocked, and have no rows. The other contracts can run on them. */
export const sealed = (stores: Pick<DurableStores, "open">): DurableStores => {
  const seal = Effect.gen(function* () {
    const store = yield* StateStore
    yield* unlock(1)
    if (store.names() !== undefined || store.sizeOf().rowCount > 0) return
    yield* write(sealingRows(1))
    yield* write(sealingRows(1).map((row) => ({ ...row, value: undefined })))
    expect(store.names()).toBeDefined()
  })
  const refuse = () => Promise.reject(new Error("these stores cannot be damaged"))
  return {
    open: () => Layer.provideMerge(Layer.effectDiscard(seal), stores.open()),
    flipBit: refuse,
    replace: refuse
  }
}

export function suite(name: string, makeStores: () => SealedStores): void {
  /** Each step runs in its own opening of the stores. `isFound` says if the disk holds a name afterwards. */
  const test = (
    title: string,
    isFound: boolean,
    ...steps: ReadonlyArray<Effect.Effect<unknown, unknown, RaftLogStore | StateStore>>
  ) =>
    it.live(title, () =>
      Effect.gen(function* () {
        const stores = makeStores()
        for (const step of steps) yield* Effect.provide(step, stores.open())
        expect(stores.holds(secret)).toBe(isFound)
      })
    )

  describe(`encrypted key names in the state store (${name})`, () => {
    test(
      "a state file from before the format level of sealed names keeps plaintext names, and the audit counts them",
      true,
      Effect.andThen(unlock(1), write([sidecarRow(1), levelRow(Level.sealedNames - 1), ...named])),
      Effect.gen(function* () {
        yield* expectNamed
        yield* unlock(1)
        yield* write([levelRow(Level.sealedNames)])
        expect((yield* StateStore).names()).toBeUndefined()
        expect(yield* audit).toEqual({ clearCount: 550, unreadableCount: 0, sealed: [] })
      })
    )

    test(
      "a store that lacks its data key throws on every read of a name, but can still be audited",
      false,
      fill,
      Effect.gen(function* () {
        const store = yield* StateStore
        const { reader: moment } = yield* store.snapshot
        for (const reader of [store.reader, store.durable, moment]) {
          for (const table of ["kv", "leases", "history"] as const) {
            expect(() => reader.get(table, nameOf(0))).toThrow("unlocked")
            expect(() => reader.range(table, { limit: 1 })).toThrow("unlocked")
          }
          expect(() => reader.get("members", grant.key)).toThrow("unlocked")
          expect(() => reader.range("members", {})).toThrow("unlocked")
          expect(reader.get("sidecar", Buffer.of(0))).toEqual(sidecarRow(1).value)
        }
        expect(store.names()?.plaintextUntil).toBe(0)
        expect(yield* audit).toEqual(sealedUnder(1, 550))
      }).pipe(Effect.scoped)
    )

    test(
      "a store that lacks its data key refuses to write a name",
      false,
      fill,
      Effect.gen(function* () {
        const outcome = yield* Effect.exit(write(rowsOf("kv", 501).slice(-1)))
        expect(String(outcome)).toContain("unlocked before a name is written")
      }),
      Effect.andThen(unlock(1), expectNamed)
    )

    test(
      "unlocking a sealed state file fails with a wrong data key, and succeeds with the key that sealed it",
      false,
      fill,
      Effect.gen(function* () {
        const store = yield* StateStore
        expect(() => store.unlock(keysOf(2))).toThrow(RecordCorrupted)
        expect(() => store.reader.get("kv", nameOf(0))).toThrow("unlocked")
        store.unlock(keysOf(1), 0)
        yield* expectNamed
      })
    )

    const lease = { table: "leases", key: Buffer.alloc(16, 1), value: Buffer.of(7) } as const
    test(
      "a state file that never held a key-value pair is sealed in place, with its leases and grants",
      false,
      write([levelRow(Level.sealedNames), lease, grantRow("old", Buffer.from("a prefix"))]),
      Effect.gen(function* () {
        const store = yield* StateStore
        const { reader: before } = yield* store.snapshot
        yield* fill
        expect(textsOf(before.range("leases", {}))).toBe(textsOf([lease]))
      }).pipe(Effect.scoped),
      Effect.gen(function* () {
        const store = yield* StateStore
        yield* unlock(1)
        expectRows(store.reader, [lease, ...named])
        const old = grantRow("old", Buffer.from("a prefix"))
        expect(store.reader.get("members", old.key)).toEqual(old.value)
        expect(yield* audit).toEqual(sealedUnder(1, 551))
      }).pipe(Effect.scoped)
    )

    test(
      "copying a plaintext state into a replacement file seals all its names",
      false,
      write(named),
      Effect.gen(function* () {
        const extra = rowsOf("kv", 600).slice(500)
        const removals = extra.map((row) => ({ ...row, value: undefined }))
        yield* unlock(1)
        yield* install([sidecarRow(1, 500)], [levelRow(Level.sealedNames)], named, extra, removals)
        expect((yield* StateStore).names()?.plaintextUntil).toBe(0)
        yield* expectNamed
        yield* write(named.slice(0, 9))
      }),
      Effect.gen(function* () {
        expect(yield* audit).toEqual(sealedUnder(1, 550))
        yield* unlock(1)
        yield* expectNamed
      })
    )

    test(
      "a replacement state file can be written with its own data keys, even if the current store has none",
      false,
      Effect.gen(function* () {
        const store = yield* StateStore
        const staging = yield* store.stage
        staging.unlock(keysOf(2))
        yield* staging.write([...sealingRows(2), ...named])
        expectRows(yield* staging.complete)
        yield* store.install(staging, (yield* RaftLogStore).replaceState(staging.generation))
      }).pipe(Effect.scoped),
      Effect.andThen(unlock(2), expectNamed)
    )

    test(
      "writing a name to a replacement state file fails if its data key is missing",
      false,
      Effect.gen(function* () {
        const outcome = yield* Effect.exit(install(sealingRows(1), named))
        expect(String(outcome)).toContain("does not return data key 1")
      })
    )

    test(
      "a replacement state file is readable with the new data key alone if a rotation happens during the copy",
      false,
      Effect.andThen(unlock(1, 2), install(sealingRows(1), named, [sidecarRow(2)])),
      Effect.andThen(unlock(2), expectNamed)
    )

    test(
      "a DEK rotation re-encrypts the names, and a snapshot that was opened before the rotation stays readable",
      false,
      fill,
      Effect.gen(function* () {
        yield* unlock(1, 2)
        const { reader } = yield* (yield* StateStore).snapshot
        yield* write([sidecarRow(2)])
        yield* unlock(2)
        expect(yield* audit).toEqual(sealedUnder(2, 550))
        expectRows(reader)
      }).pipe(Effect.scoped),
      Effect.andThen(unlock(2), expectNamed)
    )
  })
}
