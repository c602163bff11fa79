/** SPEC §26: whichever row is damaged, a replay ends as on the sound state, or reports the damage. */
import crypto from "node:crypto"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { dirname, join } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import { open } from "lmdb"
import { beforeEach, vi } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import {
  type StoredTable,
  storedTables
} from "../../../../src/domain/encryption/names/StoredRows.ts"
import { lmdbPageBytes } from "../../../../src/domain/Limits.ts"
import type { CheckRow } from "../../../../src/domain/replication/apply/RewriteSteps.ts"
import * as RowCheck from "../../../../src/domain/replication/integrity/RowCheck.ts"
import { isDamageIn } from "../../../../src/domain/replication/integrity/StateDamage.ts"
import { StateScan } from "../../../../src/domain/replication/integrity/StateScan.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import { type StateReader, tables } from "../../../../src/domain/storage/StateTransaction.ts"
import { RetryDoubts } from "../../../../src/domain/store/session/RetryDoubts.ts"
import { scanCondition } from "../../../../src/services/storage/StateCondition.ts"
import { pagesInUse } from "../../../damage-rounds/FileDamage.ts"
import { groupId } from "../../../domain/replication/apply/Replica.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { applierOn, fill, keys, tailOf, type Variant, withStore } from "./LaggingState.ts"

const seed = Number(process.env.DAMAGE_SEED ?? 1)
const fileIn = (directory: string) => join(directory, "state/0/data.mdb")
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex")

// An encrypted file draws its salt and its row ids, so the seed must decide them too.
let fileNumbers = seededNumbers(seed)
beforeEach(() => {
  fileNumbers = seededNumbers(seed)
  const draw = (size: number) => Buffer.alloc(size).map(() => fileNumbers.below(256))
  const spy = vi.spyOn(crypto, "randomBytes").mockImplementation(draw)
  syncBuiltinESMExports()
  return () => {
    spy.mockRestore()
    syncBuiltinESMExports()
  }
})

interface StoredRow {
  readonly table: StoredTable
  readonly key: Buffer
  readonly value: Buffer
}

async function rowsIn(directory: string): Promise<ReadonlyArray<StoredRow>> {
  const options = { keyEncoding: "binary", encoding: "binary" } as const
  const root = open({ path: dirname(fileIn(directory)), overlappingSync: false, ...options })
  const rows = storedTables.flatMap((table) =>
    [
      ...root.openDB<Buffer, Buffer>({ name: table, ...options }).getRange({ start: Buffer.of(0) })
    ].map(({ key, value }) => ({ table, key: Buffer.from(key), value: Buffer.from(value) }))
  )
  await root.close()
  return rows
}

/** Flips one bit where the row lies, so that the row keeps its place among its neighbours. */
function flipped(file: Buffer, { key, value }: StoredRow, bit: number): Buffer {
  const [copy, row] = [Buffer.from(file), Buffer.concat([key, value])]
  expect(file.includes(row)).toBe(true)
  for (let at = file.indexOf(row); at >= 0; at = file.indexOf(row, at + 1))
    copy[at + (bit >> 3)]! ^= 1 << (bit & 7)
  return copy
}

const rowsOf = (reader: StateReader) =>
  tables.flatMap((table) =>
    reader
      .range(table, { isTolerant: true })
      .map(({ key, value }) => `${table} ${hex(key)} ${hex(value)}`)
  )

/** The end is absent if damage was reported. The outcomes are those of the entries before that. */
const replay = Effect.fnUntraced(function* (
  file: Buffer,
  entries: ReadonlyArray<Entry>,
  doubts?: RetryDoubts
) {
  const directory = yield* temporaryDirectory
  mkdirSync(dirname(fileIn(directory)), { recursive: true })
  writeFileSync(fileIn(directory), file)
  fileNumbers = seededNumbers(seed + 1_000)
  const outcomes: Array<unknown> = []
  let isMarked = false
  const checkRow: CheckRow = (...row) => {
    const isSound = RowCheck.isSound(...row)
    isMarked ||= !isSound
    return isSound
  }
  const end = yield* withStore(directory, (store) =>
    Effect.gen(function* () {
      const applier = applierOn(store, { checkRow, doubts })
      for (const entry of entries) {
        const run = applier.apply([entry])
        if (run.failure !== undefined) return yield* run.failure
        if (isMarked) return undefined
        outcomes.push(...run.outcomes)
      }
      yield* store.flush
      if ((yield* scanCondition).surplusRows!.exist()) return undefined
      const scan = new StateScan({ groupId, keys, counters: new Counters() })
      scan.advance(store.reader, () => false)
      return { rows: rowsOf(store.reader), findingCount: scan.findings.count }
    })
  ).pipe(
    Effect.catchCause((cause) =>
      isDamageIn(Cause.squash(cause)) ? Effect.undefined : Effect.failCause(cause)
    )
  )
  return { outcomes, end }
}, Effect.scoped)

type Replayed = Effect.Success<ReturnType<typeof replay>>

/** A row that no entry has needed may still be damaged, if the scan finds it. Nothing else may differ. */
function verdictOf({ end, outcomes }: Replayed, sound: Replayed, table: StoredTable): string {
  const differing = outcomes.findIndex((one, at) => !isDeepStrictEqual(one, sound.outcomes[at]))
  if (differing >= 0) return `entry ${differing} has another outcome`
  if (end === undefined) return "reported"
  const extra = end.rows.filter((row) => !sound.end!.rows.includes(row))
  const missing = sound.end!.rows.filter((row) => !end.rows.includes(row))
  if (extra.length + missing.length === 0) return "same"
  const isOneRow = [extra, missing].every(
    (rows) => rows.length <= 1 && rows.every((row) => row.startsWith(table))
  )
  return isOneRow && end.findingCount > 0 ? "reported" : "the state differs"
}

/** Below level 12, only records have checksums. In an encrypted file, the name tree vouches for the keys. */
const isProtected = ({ isEncrypted, level }: Variant, { table, value }: StoredRow, part: string) =>
  level >= 12 ||
  (isEncrypted && part === "key") ||
  !(table === "kv" || table === "history" || (table === "leases" && value.length === 1))

const setUp = Effect.fnUntraced(function* (variant: Variant) {
  const directory = yield* temporaryDirectory
  yield* withStore(directory, (store) => fill(store, variant))
  const file = readFileSync(fileIn(directory))
  const rows = yield* Effect.promise(() => rowsIn(directory))
  const absent = storedTables.filter((name) => !rows.some(({ table }) => table === name))
  expect(absent).toEqual(variant.isEncrypted ? [] : ["names"])
  const entries = yield* withStore(directory, (store) =>
    Effect.sync(() => tailOf(applierOn(store), variant))
  )
  const sound = yield* replay(file, entries)
  expect(sound.end?.findingCount).toBe(0)
  return { entries, file, rows, sound }
})

it.live.each<Variant>([
  { isEncrypted: false, level: 12, memberCount: 3 },
  { isEncrypted: true, level: 12, memberCount: 3 },
  { isEncrypted: false, level: 11, memberCount: 3 },
  { isEncrypted: true, level: 11, memberCount: 3 }
])(
  "a flipped bit in any integrity-protected row is reported as damage, or does not change the result of replaying the log (encrypted: $isEncrypted, level $level)",
  (variant) =>
    Effect.gen(function* () {
      const { entries, file, rows, sound } = yield* setUp(variant)
      const { below } = seededNumbers(seed)
      const wrongs: Array<string> = []
      for (const row of rows) {
        const { key, table, value } = row
        const bits = { key: below(8 * key.length), value: 8 * key.length + below(8 * value.length) }
        for (const [part, bit] of Object.entries(bits)) {
          if (!isProtected(variant, row, part)) continue
          const verdict = yield* replay(flipped(file, row, bit), entries).pipe(
            Effect.map((replayed) => verdictOf(replayed, sound, table)),
            Effect.catchCause((cause) => Effect.succeed(`${Cause.squash(cause)}`))
          )
          if (verdict !== "same" && verdict !== "reported")
            wrongs.push(`${table} ${hex(key)}, bit ${bit} (${part}): ${verdict}`)
        }
      }
      expect(wrongs, `DAMAGE_SEED=${seed} npm test -- ${import.meta.filename}`).toEqual([])
    })
)

it.live(
  "an LMDB page that has lost its last rows is either reported as damage or does not change the result of replaying the log",
  () =>
    Effect.gen(function* () {
      const { entries, file, rows, sound } = yield* setUp({
        isEncrypted: true,
        level: 12,
        memberCount: 3
      })
      for (const table of ["sessions", "writers", "members", "sidecar"] as const) {
        const { number } = pagesInUse(file, lmdbPageBytes).find(
          ({ what }) => what === `leaf of ${table}`
        )!
        for (let count = 1; count < rows.filter((row) => row.table === table).length; count++) {
          const copy = Buffer.from(file)
          // The page's header says where its list of rows ends, which has two bytes a row.
          copy.writeUInt16LE(2 * count, number * lmdbPageBytes + 20)
          expect(
            verdictOf(yield* replay(copy, entries), sound, table),
            `${table} ${count}`
          ).toMatch(/^(reported|same)$/)
        }
      }
    })
)

it.live.each([false, true])(
  "replaying the log in a recovery loses no key although a session row is damaged (encrypted: %s)",
  (isEncrypted) =>
    Effect.gen(function* () {
      const { entries, file, rows, sound } = yield* setUp({
        isEncrypted,
        level: 12,
        memberCount: 1
      })
      const keysOf = ({ end }: Replayed) =>
        end?.rows.filter((row) => row.startsWith("kv")).map((row) => row.split(" ")[1])
      const valuesOf = ({ end }: Replayed) => end?.rows.filter((row) => row.startsWith("kv"))
      const { below } = seededNumbers(seed)
      for (const row of rows.filter(({ table }) => table === "sessions")) {
        for (const bit of [
          below(8 * row.key.length),
          8 * (row.key.length + row.value.length) - 1
        ]) {
          const doubts = new RetryDoubts({ hasLostRows: false })
          const recovered = yield* replay(flipped(file, row, bit), entries, doubts)
          expect(keysOf(recovered)).toEqual(expect.arrayContaining(keysOf(sound)!))
          if (doubts.countThrough(entries.at(-1)!.index) === 0)
            expect(valuesOf(recovered)).toEqual(valuesOf(sound))
        }
      }
    })
)
