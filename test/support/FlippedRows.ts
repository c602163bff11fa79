/** Damages encrypted rows through the state store, so that only their tags or headers show the damage. */

import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { expect } from "vitest"
import type { Table } from "../../src/domain/storage/StateTransaction.ts"
import { DamageMark } from "../../src/services/replication/DamageMark.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { Watch } from "../../src/services/store/Watch.ts"
import { elected, founders, inTime, until } from "./FrontedCluster.ts"
import { cutOver, enableStorage, put } from "./NodeCalls.ts"

/** Flips a bit in each row whose key ends with `name`. A negative `offset` counts from the row's end. */
export const flip = Effect.fnUntraced(function* (table: Table, name: string, offset: number = -1) {
  const store = yield* StateStore
  const rows = store.reader
    .range(table, {})
    .filter(({ key }) => Buffer.from(key).toString().endsWith(name))
  if (rows.length === 0) throw new Error(`no row of ${table} ends with ${name}`)
  store.transact((transaction) => {
    for (const { key, value } of rows) {
      const bytes = Buffer.from(value)
      bytes[(bytes.length + offset) % bytes.length]! ^= 0x40
      transaction.put(table, key, bytes)
    }
  })
  yield* store.flush
})

/**
 * Starts three encrypted members with the keys `a`, `b` and `c`, and their history. Each value is its key in
 * upper case. Marks are only recorded in `marks`, so that no member stops to rebuild.
 */
export const encrypted = Effect.fnUntraced(function* (level: number) {
  const fronted = yield* elected({ level })
  const { at, cluster, leader } = fronted
  expect(cluster.applier(leader).members.level).toBe(level)
  yield* inTime(at(leader, Effect.andThen(enableStorage, cutOver)))
  yield* inTime(
    at(
      leader,
      Watch.use(({ keep }) => keep({}))
    )
  )
  for (const key of "abc") yield* inTime(at(leader, put(key, key.toUpperCase())))
  yield* until(() => founders.every((name) => cluster.applier(name).revision === 3))
  const marks = new Set<string>()
  for (const name of founders) {
    Object.assign(Context.get(cluster.services(name), DamageMark), {
      set: (reason: string) => void (reason === "read" && marks.add(name)),
      canRebuild: Effect.succeed(false),
      clear: () => {},
      current: () => (marks.has(name) ? "read" : undefined)
    })
  }
  return { ...fronted, marks }
})
