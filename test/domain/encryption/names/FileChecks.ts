/** The checks that `FileModel` applies to a state file. Each failure starts with the name of its check. */
import { inspect } from "node:util"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import * as NameNode from "../../../../src/domain/encryption/names/NameNode.ts"
import {
  isPrivate,
  namedTables,
  privateTables,
  type StoredChange
} from "../../../../src/domain/encryption/names/StoredRows.ts"
import { changesOf, keyText } from "../../../../src/domain/storage/Changes.ts"
import type { Row, StateReader, Table } from "../../../../src/domain/storage/StateTransaction.ts"
import type { SortedTable } from "../../../../src/layers/storage/MemoryTables.ts"
import { keysOf } from "../../../support/SealingRows.ts"
import type { SeededNumbers } from "../../../support/SeededNumbers.ts"
import { FakeDisk, FakeStore, fileOn } from "./FakeFile.ts"

/** Every name in the model contains this text. */
export const secret = "secret-name"

export const modelTables = [...namedTables, "members", "sidecar", "sessions"] as const

/** What a plaintext file would hold after some commit. */
export interface Expected {
  readonly tables: ReadonlyMap<Table, SortedTable>
  /** The active storage key. */
  readonly keyId: number
  readonly isSealed: boolean
}

/** Runs a check. An error that the product throws fails the check too. */
export function check(name: string, holds: () => boolean): void {
  let cause: unknown = "it does not hold"
  try {
    if (holds()) return
  } catch (error) {
    cause = error
  }
  throw new Error(`${name}: ${String(cause)}`, { cause })
}

export const isSame = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0

export const areSame = (a: ReadonlyArray<Row>, b: ReadonlyArray<Row>): boolean =>
  a.length === b.length &&
  a.every(({ key, value }, at) => isSame(key, b[at]!.key) && isSame(value, b[at]!.value))

export const holdsAll = (reader: StateReader, { tables }: Expected): boolean =>
  modelTables.every((table) => areSame(reader.range(table, {}), tables.get(table)!.range({})))

/** A crash can happen after any transaction, and the earlier data keys can be retired by then. */
export function checkReopened(disk: FakeDisk, expected: Expected): void {
  check("the file is sealed when it must be", () => disk.isSealed === expected.isSealed)
  check("every row has one name", () =>
    namedTables.every((table) => disk.countOf(table) === expected.tables.get(table)!.size)
  )
  const readIds = new Set<string>()
  const file = fileOn({
    range: disk.range,
    walk: disk.walk,
    get: (table, key) => {
      if (table === "names") readIds.add(keyText(key))
      return disk.get(table, key)
    }
  })
  check("the active key opens the file", () => {
    file.unlock(keysOf(expected.keyId))
    return holdsAll(file.reader, expected)
  })
  check("no node is leaked", () => readIds.size === disk.countOf("names"))
}

const forms = (["latin1", "hex"] as const).map((form) => Buffer.from(secret).toString(form))
const hasName = (text: string): boolean => forms.some((form) => text.includes(form))

/** Checks the rows of one transaction of a sealed file. `seals` maps every nonce so far to its envelope. */
export function checkRows(
  rows: ReadonlyArray<StoredChange>,
  { tables }: Expected,
  seals: Map<string, string>
): void {
  for (const { key, table, value } of rows) {
    if (value === undefined) continue
    const text = keyText(value)
    check("no row holds a name", () => !hasName(keyText(key)) && !hasName(text))
    const isRecord = table !== "meta" && table !== "names" && isPrivate(table, key)
    const checksum = isRecord && tables.get(table)!.get(keyText(key))?.subarray(-4)
    if (checksum) check("no row holds a name's checksum", () => !text.includes(keyText(checksum)))
    const isKeys = table === "meta" && keyText(key) === "names"
    if (!isRecord && !isKeys && table !== "names") continue
    const envelope = isKeys ? text.slice(25, -4) : text.slice(isRecord ? 1 : 2)
    const keyAndNonce = envelope.slice(2, 18)
    check("no nonce seals two things", () => (seals.get(keyAndNonce) ?? envelope) === envelope)
    seals.set(keyAndNonce, envelope)
  }
}

function errorOf(attempt: () => unknown): unknown {
  try {
    attempt()
    return undefined
  } catch (error) {
    return error
  }
}

const textOf = (error: unknown) => `${String(error)} ${JSON.stringify(error)} ${inspect(error)}`

export function checkLocked(disk: FakeDisk): void {
  const key = Buffer.from(secret)
  const places = [
    ...namedTables.map((table) => ({ table, key })),
    { table: "members", key: Buffer.of(2, 97) },
    { table: "sidecar", key: Buffer.of(1) }
  ] as const
  for (const place of places) {
    const file = fileOn(disk)
    const errors = [
      errorOf(() => file.reader.get(place.table, place.key)),
      errorOf(() => file.readerAt(disk).get(place.table, place.key)),
      errorOf(() => file.rowsFor(changesOf([{ ...place, value: key }])))
    ]
    check("a locked file throws", () => errors.every((error) => /unlocked/.test(String(error))))
    check("no error holds a name", () => !errors.map(textOf).some(hasName))
  }
}

/** Returns a change that damages a node or a private record, or that loses a node or a row. */
function drawDamage(disk: FakeDisk, { below }: SeededNumbers): StoredChange {
  const tables = ["names", "names", "names", ...namedTables, ...privateTables] as const
  const table = tables[below(tables.length)]!
  const isRecord = table === "members" || table === "sidecar"
  const rows = disk.range(table, {}).filter(({ key }) => !isRecord || isPrivate(table, key))
  if (rows.length === 0) return { table: "names", key: NameNode.encodeId(0), value: undefined }
  const at = below(rows.length)
  const { key, value } = rows[at]!
  const kind = below(3)
  if (!isRecord && (table !== "names" || kind === 0)) return { table, key, value: undefined }
  if (kind === 1 && at > 0) return { table, key, value: rows[at - 1]!.value }
  value[below(value.length)]! ^= 1 << below(8)
  return { table, key, value }
}

/** Damages a copy of the disk. Every read must return the right answer or throw `RecordCorrupted`. */
export function checkDamaged(source: FakeDisk, expected: Expected, numbers: SeededNumbers): void {
  const disk = new FakeDisk(source)
  disk.write([drawDamage(disk, numbers)])
  const { reader } = new FakeStore(disk, keysOf(expected.keyId))
  const errors: Array<unknown> = []
  const read = (isRight: () => boolean) => {
    const error = errorOf(() => {
      if (!isRight()) throw new Error("a wrong answer")
    })
    if (error !== undefined) errors.push(error)
  }
  for (const table of modelTables) {
    const rows = expected.tables.get(table)!.range({})
    read(() => areSame(reader.range(table, {}), rows))
    if (table === "kv")
      read(() => areSame(reader.range(table, { reverse: true }), rows.toReversed()))
    for (const { key, value } of rows) {
      read(() => isSame(reader.get(table, key), value))
      if (table === "kv") read(() => reader.createRevisionOf?.(key) !== "absent")
    }
  }
  check(
    "damage is reported",
    () => errors.length > 0 && errors.every((error) => error instanceof RecordCorrupted)
  )
  check("no error holds a name", () => !errors.slice(0, 8).map(textOf).some(hasName))
}
