/** The contract of `StateStore`, run against each of its layers (SPEC §8). */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { KeyRange, StateReader } from "../../src/domain/storage/StateTransaction.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as Awkward from "../support/AwkwardData.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import type { MakeStores } from "./Stores.ts"

const bytes = (...values: ReadonlyArray<number>) => Buffer.from(values)

const rows = (reader: StateReader) =>
  reader
    .range("kv", {})
    .map(({ key, value }) => [Buffer.from(key).toString("hex"), Buffer.from(value).toString("hex")])

export function suite(name: string, makeStores: () => Pick<ReturnType<MakeStores>, "open">): void {
  describe(`StateStore: ${name}`, () => {
    it.live("commits all tables at once, and keeps them over a reopening", () => {
      const stores = makeStores()
      return Effect.gen(function* () {
        yield* Effect.map(StateStore, ({ transact }) =>
          transact((transaction) => {
            transaction.put("kv", bytes(1), bytes(10))
            transaction.put("applied", bytes(0), bytes(20))
          })
        ).pipe(Effect.provide(stores.open()))
        yield* Effect.map(StateStore, ({ reader }) => {
          expect(reader.get("kv", bytes(1))).toEqual(bytes(10))
          expect(reader.get("applied", bytes(0))).toEqual(bytes(20))
          expect(reader.get("sidecar", bytes(0))).toBeUndefined()
        }).pipe(Effect.provide(stores.open()))
      })
    })

    it.live("reports its size, in total and for chosen tables", () => {
      const stores = makeStores()
      return Effect.gen(function* () {
        const { flush, sizeOf, transact } = yield* StateStore
        const before = sizeOf()
        transact((transaction) => {
          for (let at = 0; at < 40; at++) transaction.put("kv", bytes(at), Buffer.alloc(500))
          transaction.put("sessions", bytes(1), bytes(1))
        })
        yield* flush
        expect(sizeOf("kv").rowCount).toBe(40)
        expect(sizeOf("kv", "sessions").rowCount).toBe(41)
        expect(sizeOf().rowCount).toBe(before.rowCount + 41)
        expect(sizeOf("kv").usedBytes).toBeGreaterThanOrEqual(40 * 500)
        transact((transaction) => transaction.put("kv", bytes(0), bytes(0)))
        transact((transaction) => transaction.remove("kv", bytes(1)))
        yield* flush
        expect(sizeOf("kv").rowCount).toBe(39)
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("rolls a transaction back if its callback throws, and rethrows the same error", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        transact((transaction) => transaction.put("kv", bytes(1), bytes(1)))
        const thrown = new Error("of the body")
        const body = () =>
          transact((transaction) => {
            transaction.put("kv", bytes(1), bytes(2))
            transaction.put("kv", bytes(2), bytes(2))
            transaction.remove("kv", bytes(1))
            throw thrown
          })
        expect(body).toThrow(thrown)
        expect(rows(reader)).toEqual([["01", "01"]])
        transact((transaction) => transaction.put("kv", bytes(3), bytes(3)))
        expect(rows(reader)).toEqual([
          ["01", "01"],
          ["03", "03"]
        ])
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("reads its own writes inside a transaction", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ transact }) =>
        transact((transaction) => {
          transaction.put("kv", bytes(1), bytes(1))
          transaction.put("kv", bytes(2), bytes(2))
          transaction.remove("kv", bytes(1))
          transaction.remove("kv", bytes(9))
          expect(transaction.get("kv", bytes(1))).toBeUndefined()
          expect(transaction.get("kv", bytes(2))).toEqual(bytes(2))
          expect(rows(transaction)).toEqual([["02", "02"]])
        })
      ).pipe(Effect.provide(stores.open()))
    })

    it.live("orders keys as unsigned bytes, in half-open ranges with a limit", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        const keys = [bytes(0x00), bytes(0x7f), bytes(0x7f, 0x00), bytes(0x80), bytes(0xff)]
        transact((transaction) => {
          for (const key of keys.toReversed()) transaction.put("kv", key, bytes(0))
        })
        const keysOf = (range: Parameters<StateReader["range"]>[1]) =>
          reader.range("kv", range).map(({ key }) => Buffer.from(key).toString("hex"))
        expect(keysOf({})).toEqual(["00", "7f", "7f00", "80", "ff"])
        expect(keysOf({ from: bytes(0x7f), until: bytes(0x80) })).toEqual(["7f", "7f00"])
        expect(keysOf({ from: bytes(0x7f), limit: 3 })).toEqual(["7f", "7f00", "80"])
        expect(keysOf({ from: bytes(0x80), until: bytes(0x7f) })).toEqual([])
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("handles a limit of 0, empty ranges and empty values", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        transact((transaction) => transaction.put("kv", bytes(1), bytes()))
        expect(reader.get("kv", bytes(1))).toEqual(bytes())
        expect(reader.range("kv", { limit: 0 })).toEqual([])
        expect(reader.range("kv", { until: bytes() })).toEqual([])
        expect(reader.range("kv", { from: bytes(), limit: 1 })).toHaveLength(1)
        expect(reader.range("kv", { from: bytes(1), until: bytes(1) })).toEqual([])
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("accepts keys of 1 to 1,100 bytes, and throws for others without a write", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        const longest = Buffer.alloc(1100, 7)
        transact((transaction) => transaction.put("kv", longest, bytes(1)))
        expect(reader.get("kv", longest)).toEqual(bytes(1))
        for (const key of [bytes(), Buffer.alloc(1101)]) {
          expect(() => reader.get("kv", key)).toThrow("1,100")
          const put = () =>
            transact((transaction) => {
              transaction.put("kv", bytes(1), bytes(1))
              transaction.put("kv", key, bytes(1))
            })
          expect(put).toThrow("1,100")
        }
        expect(rows(reader)).toHaveLength(1)
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("throws if a transaction is nested, or is used after its callback has returned", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        const kept = transact((transaction) => transaction)
        expect(() => kept.put("kv", bytes(1), bytes(1))).toThrow("its own body")
        expect(() => transact(() => transact(() => 1))).toThrow("nest")
        expect(transact(() => "result")).toBe("result")
        expect(rows(reader)).toEqual([])
      }).pipe(Effect.provide(stores.open()))
    })

    it.live("returns copies that the caller may change, and large values whole", () => {
      const stores = makeStores()
      return Effect.map(StateStore, ({ reader, transact }) => {
        const large = Buffer.alloc(300_000, 5)
        transact((transaction) => {
          transaction.put("kv", bytes(1), bytes(1, 2, 3))
          transaction.put("kv", bytes(2), large)
        })
        const first = reader.get("kv", bytes(1))!
        const storedRows = reader.range("kv", {})
        reader.get("kv", bytes(2))
        expect(first).toEqual(bytes(1, 2, 3))
        expect(storedRows[0]!.value).toEqual(bytes(1, 2, 3))
        expect(storedRows[1]!.value).toEqual(large)
        first.fill(0)
        expect(reader.get("kv", bytes(1))).toEqual(bytes(1, 2, 3))
      }).pipe(Effect.provide(stores.open()))
    })

    it.live(
      "calls the function that supplies a value to `putLate` only once, and both returns and stores its result",
      () => {
        const stores = makeStores()
        let madeCount = 0
        const make = () => {
          madeCount += 1
          return bytes(7, madeCount)
        }
        return Effect.gen(function* () {
          yield* Effect.gen(function* () {
            const { reader, transact } = yield* StateStore
            transact((transaction) => {
              transaction.putLate("kv", bytes(1), 2, make)
              expect(transaction.get("kv", bytes(1))).toEqual(bytes(7, 1))
            })
            expect(rows(reader)).toEqual([["01", "0701"]])
          }).pipe(Effect.provide(stores.open()))
          const readRows = Effect.map(StateStore, ({ reader }) => rows(reader))
          expect(yield* Effect.provide(readRows, stores.open())).toEqual([["01", "0701"]])
          expect(madeCount).toBe(1)
        })
      }
    )

    it.live(
      "makes commits durable atomically and in order, and all of them by the time `flush` returns",
      () => {
        const stores = makeStores()
        return Effect.gen(function* () {
          const { durable, flush, reader, room, transact } = yield* StateStore
          for (let step = 1; step <= 50; step++) {
            yield* room
            transact((transaction) => {
              transaction.put("kv", bytes(step % 7), bytes(step))
              transaction.put("applied", bytes(0), bytes(step))
            })
            expect(reader.get("applied", bytes(0))).toEqual(bytes(step))
            const appliedCommit = durable.get("applied", bytes(0))?.[0] ?? 0
            expect(appliedCommit).toBeLessThanOrEqual(step)
            // Both tables come from the same commit, so that commit wrote the newest key.
            const newest = Math.max(0, ...durable.range("kv", {}).map(({ value }) => value[0]!))
            expect(newest).toBe(appliedCommit)
            if (step % 10 === 0) {
              yield* flush
              expect(durable.get("applied", bytes(0))).toEqual(bytes(step))
            }
          }
        }).pipe(Effect.provide(stores.open()))
      }
    )

    it.live("writes its unflushed commits to storage when it is closed", () => {
      const stores = makeStores()
      return Effect.gen(function* () {
        yield* Effect.map(StateStore, ({ transact }) => {
          for (let step = 1; step <= 20; step++) {
            transact((transaction) => transaction.put("kv", bytes(step), bytes(step)))
          }
        }).pipe(Effect.provide(stores.open()))
        const storedRows = yield* Effect.map(StateStore, ({ reader }) =>
          reader.range("kv", {})
        ).pipe(Effect.provide(stores.open()))
        expect(storedRows).toHaveLength(20)
      })
    })

    it.live("behaves like an in-memory map under random transactions, some of which throw", () => {
      const stores = makeStores()
      const numbers = seededNumbers(11)
      const keys = Awkward.keys(numbers, 20)
      const keyAt = (at: number) => Awkward.bytesOf(keys[at]!)
      return Effect.gen(function* () {
        let model = new Map<number, number>()
        const { flush, reader, transact } = yield* StateStore
        for (let step = 0; step < 150; step++) {
          const next = new Map(model)
          const throws = numbers.below(4) === 0
          const run = () =>
            transact((transaction) => {
              for (let write = numbers.below(6); write >= 0; write--) {
                const key = numbers.below(20)
                const value = numbers.below(256)
                if (numbers.below(3) === 0) {
                  next.delete(key)
                  transaction.remove("kv", keyAt(key))
                } else {
                  next.set(key, value)
                  if (numbers.below(2) === 0) transaction.put("kv", keyAt(key), bytes(value))
                  else transaction.putLate("kv", keyAt(key), 1, () => bytes(value))
                }
              }
              if (throws) throw new Error("as planned")
            })
          if (throws) expect(run).toThrow("as planned")
          else {
            run()
            model = next
          }
          const inOrder = [...model].sort(([a], [b]) => a - b)
          const read = (range: KeyRange) =>
            reader
              .range("kv", range)
              .map(({ key, value }) => [keys.indexOf(Awkward.textOf(key)), value[0]])
          expect(read({})).toEqual(inOrder)
          const [from, until, limit] = [numbers.below(20), numbers.below(20), numbers.below(8)]
          expect(read({ from: keyAt(from), until: keyAt(until), limit })).toEqual(
            inOrder.filter(([key]) => key >= from && key < until).slice(0, limit)
          )
          expect(read({ reverse: true })).toEqual(inOrder.toReversed())
          expect(read({ from: keyAt(from), until: keyAt(until), limit, reverse: true })).toEqual(
            inOrder
              .filter(([key]) => key >= from && key < until)
              .reverse()
              .slice(0, limit)
          )
          const key = numbers.below(20)
          expect(reader.get("kv", keyAt(key))?.[0]).toBe(model.get(key))
          // Sometimes the commits reach the disk meanwhile, sometimes they pile up.
          if (numbers.below(5) === 0) yield* flush
          else if (numbers.below(3) === 0) yield* Effect.yieldNow
        }
        yield* flush
      }).pipe(Effect.provide(stores.open()))
    })
  })
}
