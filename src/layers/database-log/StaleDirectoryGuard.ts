/**
 * Stops a node from starting on an outdated copy of its directory, made before the log moved to the database
 * (SPEC §25).
 *
 * If the database does not answer, the check is skipped. The node then starts with the log in its directory,
 * which works without the database.
 * Proof: `test/layers/node/SharedMistakes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type { GroupId } from "../../domain/Ids.ts"
import * as LocalRecord from "../../domain/log/LocalRecord.ts"
import { SettingRefused } from "../../domain/SettingRefused.ts"
import { moving, SharedLog } from "../../services/database-log/SharedLog.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"

const answerMillisMax = 5_000

const check = Effect.fnUntraced(function* (groupId: GroupId) {
  const shared = yield* SharedLog
  const records = yield* shared.records.pipe(RunningClock.timeout(answerMillisMax), Effect.option)
  if (Option.isNone(records)) {
    return yield* Effect.logWarning(
      "the database does not answer, so this node cannot check whether its log has moved there. The node falls back to the log in its directory"
    )
  }
  const storedRecord = records.value.get("local")
  const isUnfinished = (records.value.get(moving)?.length ?? 0) > 0
  if (storedRecord === undefined || isUnfinished) return
  const directoryRecord = yield* attempt((yield* LocalStore).read)
  const databaseRecord = Result.getOrUndefined(LocalRecord.decode(groupId, storedRecord))
  if (
    directoryRecord !== undefined &&
    directoryRecord.incarnation === databaseRecord?.incarnation
  ) {
    const expected =
      "the node's original directory, but this directory is a copy made before the log moved to the database. Use the original directory, or open the log with SharedNode and an empty directory"
    return yield* new SettingRefused({ setting: "directory", reason: "invalid", expected })
  }
  yield* Effect.logError(
    "this node's log cannot move to the database, because the database already has a different log with the same name. The node keeps using the log in its directory. To use the database's log instead, open it with SharedNode"
  )
})

export const guard = (groupId: GroupId) => Layer.effectDiscard(check(groupId))
