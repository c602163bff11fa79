/**
 * Finds out whether the database holds rows of a move that did not finish (SPEC §25). Those rows may be
 * plaintext, although the directory has been scrubbed since.
 *
 * A note in the directory records that a move has begun, for the times when the database does not answer.
 * The note is never removed, because the database keeps old copies of deleted rows.
 * Proof: `test/layers/node/UnfinishedMove.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type { BegunMove } from "../../../domain/encryption/audit/DatabaseAudit.ts"
import type { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import { moving, SharedLog } from "../../../services/replication/SharedLog.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

const name = "note/move"
const answerMillisMax = 5_000

type Records = ReadonlyMap<string, Uint8Array>

/** A damaged note counts as present. */
const hasNote: Effect.Effect<boolean, never, LocalStore> = LocalStore.useSync(({ readNote }) =>
  Result.getOrElse(
    Result.try(() => readNote(name) !== undefined),
    () => true
  )
)

/** Records durably that a move has begun. */
export const note: Effect.Effect<void, LogWriteFailure, LocalStore> = Effect.gen(function* () {
  if (!(yield* hasNote)) yield* (yield* LocalStore).writeNote(name, Buffer.of(1))
})

export const isUnfinished = (records: Records): boolean => (records.get(moving)?.length ?? 0) > 0

/**
 * Reads the log's records in the database, and notes an unfinished move, which an earlier release may have
 * begun. Returns `undefined` if the database does not answer.
 */
export const readRecords: Effect.Effect<
  Records | undefined,
  LogWriteFailure,
  LocalStore | SharedLog
> = Effect.gen(function* () {
  const shared = yield* SharedLog
  const answer = yield* shared.records.pipe(RunningClock.timeout(answerMillisMax), Effect.option)
  const records = Option.getOrUndefined(answer)
  if (records !== undefined && isUnfinished(records)) yield* note
  return records
})

/** Returns `undefined` if no move is known to have begun. */
export const read: Effect.Effect<BegunMove | undefined, LogWriteFailure, LocalStore | SharedLog> =
  Effect.gen(function* () {
    const records = yield* readRecords
    if (!(yield* hasNote)) return undefined
    if (records === undefined) return "unanswered"
    return isUnfinished(records) ? "unfinished" : "abandoned"
  })
