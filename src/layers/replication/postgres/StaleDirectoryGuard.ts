/**
 * Stops a node from founding a log, or from using an outdated copy of its directory, once the log is in the
 * database (SPEC §25).
 *
 * A directory with a log of its own works without the database, so its check is skipped if the database does
 * not answer. Any other directory needs the answer.
 * Proof: `test/layers/node/SharedMistakes.test.ts`, `test/layers/node/UnfinishedMove.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { GroupId } from "../../../domain/Ids.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as LocalRecord from "../../../domain/replication/log/LocalRecord.ts"
import { SharedLogMoving } from "../../../domain/replication/postgres/Errors.ts"
import { SettingRefused } from "../../../domain/SettingRefused.ts"
import { SharedLog } from "../../../services/replication/SharedLog.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as BegunMove from "./BegunMove.ts"
import { retryWhileUnavailable } from "./CallDeadline.ts"

/** The directory has no log of its own, and must be opened as the cache of the database's log. */
export class LogInDatabase extends Data.TaggedError("LogInDatabase") {}

/** Succeeds only if the node may found a log. Writes nothing, so a second start gets the same answer. */
const checkUnfounded = Effect.fnUntraced(function* (groupId: GroupId) {
  const shared = yield* SharedLog
  const records = yield* retryWhileUnavailable(shared, shared.records)
  // An opening would take the lead, and so end a move that is still running.
  if (BegunMove.isUnfinished(records)) {
    const { lead } = yield* retryWhileUnavailable(shared, shared.head)
    return yield* new SharedLogMoving({ leader: lead.leader })
  }
  const { durable } = yield* StateStore
  const isCache =
    (yield* Effect.fromResult(ReplicatedState.appliedOf(durable, groupId))) !== undefined
  if (isCache || records.has("local")) return yield* new LogInDatabase()
})

const check = Effect.fnUntraced(function* (groupId: GroupId) {
  const directoryRecord = yield* attempt((yield* LocalStore).read)
  if (directoryRecord?.admitted === undefined) return yield* checkUnfounded(groupId)
  const records = yield* BegunMove.readRecords
  if (records === undefined) {
    return yield* Effect.logWarning(
      "the database does not answer, so this node cannot check whether its log has moved there. The node falls back to the log in its directory"
    )
  }
  const storedRecord = records.get("local")
  if (storedRecord === undefined || BegunMove.isUnfinished(records)) return
  const databaseRecord = Result.getOrUndefined(LocalRecord.decode(groupId, storedRecord))
  if (directoryRecord.incarnation === databaseRecord?.incarnation) {
    const expected =
      "the node's original directory, but this directory is a copy made before the log moved to the database. Use the original directory, or an empty directory"
    return yield* new SettingRefused({ setting: "directory", reason: "invalid", expected })
  }
  yield* Effect.logError(
    "this node's log cannot move to the database, because the database already has a different log with the same name. The node keeps using the log in its directory. To use the database's log instead, start with an empty directory"
  )
})

export const guard = (groupId: GroupId) => Layer.effectDiscard(check(groupId))
