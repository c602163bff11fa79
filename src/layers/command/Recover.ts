/**
 * `sealog recover` creates a new cluster from a surviving member, after the majority is lost (SPEC §16).
 * Proof: `test/e2e/Recover.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as RescueAdvice from "../../domain/RescueAdvice.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import { AnswerTellsFailure, jsonOf } from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as KekSource from "./KekSource.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as RestoredAccess from "./RestoredAccess.ts"
import * as SkipDamaged from "./SkipDamaged.ts"
import * as Snapshot from "./Snapshot.ts"
import * as ConfigFile from "./serve/ConfigFile.ts"
import * as Warnings from "./Warnings.ts"

const summary =
  "Create a new cluster from a surviving member, on one node only, after the majority is lost"

export const command = Command.make(
  "recover",
  {
    directory: Flags.dataDirectory.pipe(
      Flag.withDescription(
        "Data directory of the surviving member, which must be stopped; it is not changed"
      )
    ),
    into: Flag.String("into").pipe(
      Flag.withMetavar("DIRECTORY"),
      Flag.withDescription("Directory to create for the new cluster")
    ),
    workDirectory: Flags.optionalText(
      "work-dir",
      "DIRECTORY",
      "Directory for the temporary copy of the survivor's files; needed only if the command asks for it"
    ),
    ...KekSource.flags,
    beginInPlaintext: Flags.beginInPlaintext,
    keepsAccess: Snapshot.keepsAccess,
    skipsDamaged: SkipDamaged.flag
  },
  Effect.fnUntraced(function* ({
    directory,
    into,
    keepsAccess,
    skipsDamaged,
    workDirectory,
    ...flags
  }) {
    yield* ConfigFile.requireComplete(flags)
    const { recover } = yield* Effect.promise(() => import("../node/restore/Recovery.ts"))
    const { warningsOf } = yield* Effect.promise(() => import("../node/restore/SnapshotRestore.ts"))
    const beginSealed = !flags.beginInPlaintext
    const result = yield* Effect.provide(
      Progress.metered(
        recover({ directory, into, keepsAccess, skipsDamaged, beginSealed, workDirectory })
      ),
      yield* KekSource.layerOf(flags)
    )
    const {
      clusterId,
      head,
      incomplete,
      kept: position,
      keyCount,
      possibleRetryCount,
      survivor
    } = result
    const { commitIndex, nodeName } = survivor
    // Report the index and term of the last recovered entry. An operator can run a separate recovery on each
    // surviving member, and use these numbers to pick the most complete result.
    const { index: lastIndex, term: lastTerm } = position
    const missing =
      "if this member lagged behind the lost members, the most recent writes are missing"
    const source = result.lostRecords?.includes("log") ? "state" : "log"
    // Without its log, a member's directory looks like a cache.
    const ifCache =
      source === "state"
        ? `if ${directory} is the cache of a log in a database, run \`${ShellCommand.of("sealog", "log", "move", "--data-dir", into, "--database-log", "NEW_NAME")}\`, and start the instances with that name and empty directories. Otherwise:\n`
        : ""
    const open =
      lastIndex > commitIndex
        ? `; entries ${commitIndex + 1} to ${lastIndex} are kept too, although it is unknown whether they were acknowledged to clients`
        : ""
    if (possibleRetryCount > 0) {
      yield* Output.complain(
        `warning: ${possibleRetryCount} of the recovered writes may have been retries, because a record of the client sessions is damaged. A retry is then applied twice, and can undo a later write to its key. Check the keys that were written last`
      )
    }
    yield* Output.answer({
      json: {
        directory: into,
        keyCount,
        clusterId,
        encrypted: result.isEncrypted,
        revision: head.revision,
        nodeName,
        lastTerm,
        lastIndex,
        commitIndex,
        possibleRetryCount,
        ...RestoredAccess.jsonOf(result),
        ...(yield* SkipDamaged.report(result)),
        ...(incomplete && { ...jsonOf(incomplete), missingTo: incomplete.missingTo })
      },
      text: `${into} has ${keyCount} keys, recovered from ${nodeName}'s ${source} up to entry ${lastIndex}${open}\n${ifCache}${missing}\nthis is a new cluster, so recover on one node only: start ${nodeName} on this directory, then let other nodes join with empty directories; never start the old members again${RestoredAccess.textOf(result)}`
    })
    yield* Warnings.print(warningsOf(result))
    if (incomplete !== undefined) return yield* new AnswerTellsFailure({ cause: incomplete })
  })
).pipe(
  Command.withDescription(`${summary}. Check first: ${RescueAdvice.withoutKek}`),
  Command.withShortDescription(summary)
)
