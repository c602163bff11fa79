/**
 * Judges the snapshot rows of a log in a database (SPEC §25).
 *
 * The next process that opens the log restores the snapshot, and may write it to a directory. So a sealed
 * snapshot is clean only if the state inside it is encrypted too.
 * Proof: `DatabaseAudit.test.ts`, `test/layers/node/SharedProcedures.test.ts`.
 */
import * as Schema from "effect/Schema"
import type { LogIndex } from "../../Ids.ts"
import * as Level from "../../membership/level/Level.ts"
import type * as ReplicatedState from "../../replication/apply/ReplicatedState.ts"

export const DatabaseAudit = Schema.Struct({
  /** An `outdated` snapshot is sealed, but was taken before all values and names were encrypted. */
  snapshot: Schema.Literals(["none", "plaintext", "outdated", "sealed"]),
  /** The number of rows that belong to a replaced or unfinished snapshot. */
  leftoverPieceCount: Schema.Int
})
export type DatabaseAudit = typeof DatabaseAudit.Type

/**
 * What became of a move that began while the log is still in its directory. The database holds the rows of an
 * `unfinished` move, and no rows of an `abandoned` move. With `unanswered`, the database did not answer.
 */
export const BegunMove = Schema.Literals(["unfinished", "unanswered", "abandoned"])
export type BegunMove = typeof BegunMove.Type

/** Whether the database may hold rows of the move. They count as plaintext, because no audit reads them. */
export const mayHaveRows = (move: BegunMove | undefined): move is "unfinished" | "unanswered" =>
  move === "unfinished" || move === "unanswered"

/** What the database holds of a log. */
export interface Contents {
  readonly firstIndex: LogIndex
  /** `sealedLevel` is the level in the head of a sealed snapshot. A plaintext snapshot has none. */
  readonly snapshot:
    | { readonly index: LogIndex; readonly sealedLevel: number | undefined }
    | undefined
  readonly leftoverPieceCount: number
}

export const of = (
  { leftoverPieceCount, snapshot }: Contents,
  state: ReplicatedState.ReplicatedState
): DatabaseAudit => ({ snapshot: kindOf(snapshot, state), leftoverPieceCount })

export type Left =
  | { readonly what: "snapshot"; readonly kind: "plaintext" | "outdated" }
  | { readonly what: "pieces"; readonly count: number }

export const leftOf = ({ leftoverPieceCount, snapshot }: DatabaseAudit): ReadonlyArray<Left> => [
  ...(snapshot === "none" || snapshot === "sealed"
    ? []
    : [{ what: "snapshot", kind: snapshot } as const]),
  ...(leftoverPieceCount === 0 ? [] : [{ what: "pieces", count: leftoverPieceCount } as const])
]

function kindOf(
  snapshot: Contents["snapshot"],
  { members, resealing }: ReplicatedState.ReplicatedState
): DatabaseAudit["snapshot"] {
  if (snapshot === undefined) return "none"
  if (snapshot.sealedLevel === undefined) return "plaintext"
  const clearUntil = resealing?.clearUntil || Number.POSITIVE_INFINITY
  const hasValues = !members.isSealedFromStart && snapshot.index < clearUntil
  const hasNames = snapshot.sealedLevel < Level.sealedNames && members.level >= Level.sealedNames
  return hasValues || hasNames ? "outdated" : "sealed"
}
