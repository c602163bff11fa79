/**
 * The result of an audit, in which a member searches its own files for plaintext (SPEC §18).
 *
 * The result contains only counts, indexes and file names, never keys or values. If there is any doubt about
 * a file, the member is not reported as clean. Proof: `test/domain/encryption/audit/MemberAudit.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as Ids from "../../Ids.ts"
import * as DatabaseAudit from "./DatabaseAudit.ts"
import * as FileHistory from "./FileHistory.ts"
import { SealCount } from "./SealCount.ts"

/** The kinds of leftover file that a data directory may hold besides the files in use. */
export const RemainKind = Schema.Literals(["otherState", "unfinished", "unknown"])

export const Remain = Schema.Struct({
  /** The path relative to the data directory. */
  path: Schema.String,
  kind: RemainKind
})
export type Remain = typeof Remain.Type

const MayKeep = Schema.optionalKey(Schema.Literals(FileHistory.reasons))

export const MemberAudit = Schema.Struct({
  clusterId: Ids.ClusterId,
  memberId: Ids.MemberId,
  nodeName: Ids.NodeName,
  incarnation: Ids.Incarnation,
  softwareVersion: Schema.String,
  /** When the audit read the state, by the member's clock. */
  atMillis: Schema.Finite,
  appliedIndex: Ids.LogIndex,
  /** The index at which storage encryption was enabled, or 0 if it is not enabled. */
  storageEnvelopeIndex: Ids.LogIndex,
  /** The index of the cutover marker, or 0 if the cutover has not happened. */
  cutoverIndex: Ids.LogIndex,
  /**
   * The range of log indexes that was audited. `entries` counts the `normal` entries in this range. Entries
   * of other kinds hold no user data.
   */
  firstIndex: Ids.LogIndex,
  lastIndex: Ids.LogIndex,
  entries: SealCount,
  values: SealCount,
  /** The results of writes, which sessions keep for retries. */
  results: SealCount,
  /** The counts of plaintext and sealed key names. */
  names: Schema.optionalKey(SealCount),
  /** True if the member has a level that encrypts names. Below that level, no member is clean. */
  sealsNames: Schema.optionalKey(Schema.Boolean),
  /**
   * The state of the file `NODE-KEY`. A node without that file omits this field.
   */
  nodeKey: Schema.optionalKey(
    Schema.Struct({
      isSealed: Schema.Boolean,
      isSealable: Schema.Boolean,
      /** True if the file cannot be read. `isSealed` is then false. */
      isUnreadable: Schema.optionalKey(Schema.Boolean)
    })
  ),
  /** Why the file's free pages might hold plaintext. The field is absent if the file is clean. */
  logMayKeep: MayKeep,
  stateMayKeep: MayKeep,
  /** The snapshot rows of a log in a database. `entries` counts the entry rows. */
  database: Schema.optionalKey(DatabaseAudit.DatabaseAudit),
  /** Present if a move to a database has begun, but the log is still in its directory. */
  begunMove: Schema.optionalKey(DatabaseAudit.BegunMove),
  /** How far back the member's files reach. Present once the member has applied the start of a purge. */
  oldest: Schema.optionalKey(
    Schema.Struct({
      /** The first entry that the log file ever held, or 0 for the member's first file. */
      logIndex: Schema.Int,
      /** The applied index when the state file was created, or 0 for the member's first file. */
      stateIndex: Schema.Int,
      /** The revision of the first row of the watch history, if there is one. */
      historyRevision: Schema.optionalKey(Schema.Int)
    })
  ),
  /** The first 256 leftover files. */
  remains: Schema.Array(Remain)
})
export type MemberAudit = typeof MemberAudit.Type

/** An audit finding: data that is plaintext or might be plaintext. */
export type Left =
  | { readonly what: "entries" | "values" | "results" | "names"; readonly count: number }
  | { readonly what: "nodeKey" | "unreadable"; readonly count: number }
  | { readonly what: "level" }
  | { readonly what: "logFile" | "stateFile"; readonly reason: FileHistory.Reason }
  | { readonly what: Remain["kind"]; readonly path: string }
  | { readonly what: "move"; readonly kind: "unfinished" | "unanswered" }
  | DatabaseAudit.Left

/** Lists the findings. The member is clean only if the list is empty. */
export function leftOf(audit: MemberAudit): ReadonlyArray<Left> {
  const { begunMove, entries, names, nodeKey, remains, results, stateMayKeep, values } = audit
  const hasMove = DatabaseAudit.mayHaveRows(begunMove)
  // `holdsClear` only repeats the finding of a move, for clients that do not know `begunMove`.
  const logMayKeep = hasMove && audit.logMayKeep === "holdsClear" ? undefined : audit.logMayKeep
  const counts: ReadonlyArray<Left & { readonly count: number }> = [
    { what: "entries", count: entries.clearCount },
    { what: "values", count: values.clearCount },
    { what: "results", count: results.clearCount },
    { what: "names", count: names?.clearCount ?? 0 },
    { what: "nodeKey", count: nodeKey?.isSealed === false ? 1 : 0 },
    {
      what: "unreadable",
      count:
        entries.unreadableCount +
        values.unreadableCount +
        results.unreadableCount +
        (names?.unreadableCount ?? 0)
    }
  ]
  return [
    ...counts.filter(({ count }) => count > 0),
    // Such a member may count no name, and still hold deleted names in its free pages.
    ...(audit.sealsNames === true ? [] : [{ what: "level" } as const]),
    ...(audit.database === undefined ? [] : DatabaseAudit.leftOf(audit.database)),
    ...(hasMove ? [{ what: "move", kind: begunMove } as const] : []),
    ...(logMayKeep === undefined ? [] : [{ what: "logFile", reason: logMayKeep } as const]),
    ...(stateMayKeep === undefined ? [] : [{ what: "stateFile", reason: stateMayKeep } as const]),
    ...remains.map(({ kind, path }) => ({ what: kind, path }))
  ]
}
