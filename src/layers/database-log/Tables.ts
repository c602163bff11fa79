/**
 * Creates the tables of `SharedLogSql`, and rejects tables from a later release (SPEC §25). Several processes
 * may do this concurrently.
 */
import * as Effect from "effect/Effect"
import {
  SharedLogFormatUnknown,
  type SharedLogUnavailable
} from "../../domain/database-log/Errors.ts"
import type { Ask } from "./Asking.ts"
import { retry } from "./Retry.ts"
import * as Statements from "./Statements.ts"

/** Concurrent attempts to create a table can fail, but one process makes progress each time. */
const contentionMillisMax = 10_000

export const prepare = Effect.fnUntraced(function* (
  ask: Ask,
  statements: Statements.Statements,
  { patienceMillis, prefix }: { readonly patienceMillis: number; readonly prefix: string }
): Effect.fn.Return<void, SharedLogFormatUnknown | SharedLogUnavailable> {
  const read = Effect.map(ask("read the format", statements.format), ([row]) => row?.format)
  // A role that may not create tables can still use existing ones.
  const tables = yield* ask("find the tables", statements.findFormat)
  const storedFormat = tables.length > 0 ? yield* read : undefined
  if (storedFormat === undefined) {
    yield* retry(create(ask, statements), Math.min(patienceMillis, contentionMillisMax), () => true)
  }
  const format = Number(storedFormat ?? (yield* read))
  if (format > Statements.format) {
    return yield* new SharedLogFormatUnknown({ prefix, format, known: Statements.format })
  }
})

const create = Effect.fnUntraced(function* (ask: Ask, statements: Statements.Statements) {
  for (const statement of statements.create) yield* ask("make the tables", statement)
  // The log is correct without these settings.
  for (const statement of statements.tune) yield* Effect.ignore(ask("tune the tables", statement))
  yield* ask("set the format", statements.setFormat, [Statements.format])
})
