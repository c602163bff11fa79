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
import * as Result from "effect/Result"
import type { GroupId } from "../../domain/Ids.ts"
import * as LocalRecord from "../../domain/log/LocalRecord.ts"
import { SettingRefused } from "../../domain/SettingRefused.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"
import * as BegunMove from "./BegunMove.ts"

const check = Effect.fnUntraced(function* (groupId: GroupId) {
  const records = yield* BegunMove.readRecords
  if (records === undefined) {
    return yield* Effect.logWarning(
      "the database does not answer, so this node cannot check whether its log has moved there. The node falls back to the log in its directory"
    )
  }
  const storedRecord = records.get("local")
  if (storedRecord === undefined || BegunMove.isUnfinished(records)) return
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
