/**
 * Reads a whole sealed state file from its physical rows, as a node would after a start, but with only the
 * active storage key (SPEC §8). The simulator and the power-loss tests use it.
 *
 * Proof: their planted bugs, and `test/simulation/invariants/SealedNames.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../src/domain/base/bytes/Errors.ts"
import type { DataKey } from "../../src/domain/encryption/DataKey.ts"
import { StateFile } from "../../src/domain/encryption/names/StateFile.ts"
import {
  namedTables,
  type StoredReader,
  type Walk
} from "../../src/domain/encryption/names/StoredRows.ts"
import type { GroupId } from "../../src/domain/Ids.ts"
import { keyText } from "../../src/domain/storage/Changes.ts"
import { type Row, type Table, tables } from "../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../src/domain/store/kv/Value.ts"

export interface Content {
  /** The rows of each table, under their names. */
  readonly rows: ReadonlyMap<Table, ReadonlyArray<Row>>
  /** True if the file still carries an earlier key. */
  readonly isSweeping: boolean
}

export interface Options {
  readonly groupId: GroupId
  readonly stored: StoredReader
  readonly activeKey: DataKey
}

/** Fails with a sentence unless the file opens, every name has its row, and every row has one name. */
export function read(options: Options): Result.Result<Content, string> {
  try {
    return readOrThrow(options)
  } catch (error) {
    if (!(error instanceof RecordCorrupted)) throw error
    return Result.fail(`the record ${error.record} cannot be read (${error.reason})`)
  }
}

function readOrThrow({ activeKey, groupId, stored }: Options): Result.Result<Content, string> {
  const visited = new Set<string>()
  const get: StoredReader["get"] = (table, key, bytesMax) => {
    visited.add(`${table} ${keyText(key)}`)
    return stored.get(table, key, bytesMax)
  }
  // Whole tables are read, so only a walk up from the start is needed.
  const walk: Walk = (table, from) => stored.range(table, { from })
  const drawBytes = () => {
    throw new Error("a reader draws no random bytes")
  }
  const file = new StateFile({ groupId, stored: { get, range: stored.range, walk }, drawBytes })
  file.unlock((keyId) => (keyId === activeKey.id ? activeKey : undefined))
  const rows = new Map(tables.map((table) => [table, file.reader.range(table, {})]))
  for (const table of [...namedTables, "names"] as const) {
    const physical = stored.range(table, {})
    if (physical.some(({ key }) => !visited.has(`${table} ${keyText(key)}`))) {
      return Result.fail(`the name tree does not lead to every row of ${table}`)
    }
    if (table !== "names" && physical.length !== rows.get(table)!.length) {
      return Result.fail(`two names lead to one row of ${table}`)
    }
  }
  for (const { key, value } of rows.get("kv")!) {
    const { createRevision, expiresAt, lease } = Result.getOrThrow(Value.decode(value))
    if (
      file.reader.createRevisionOf?.(key) !==
      ((lease ?? expiresAt) === undefined ? createRevision : undefined)
    ) {
      return Result.fail("a name and its row disagree about the revision that created the key")
    }
  }
  return Result.succeed({ rows, isSweeping: file.hasWork })
}
