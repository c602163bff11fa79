/**
 * Remembers the newest entry that a process has seen, across its turns as holder and as standby (SPEC §25).
 * Without it, a takeover would accept a database that has lost writes, and use their revisions again.
 *
 * The witness moves on from an entry only after the database has shown that it still has that entry.
 * Proof: `test/layers/database-log/Witness.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { SharedLogRolledBack, SharedLogUnavailable } from "../../domain/database-log/Errors.ts"
import type { Position } from "../../domain/raft/Position.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"
import { isSamePosition } from "./Rules.ts"

type Check<A> = Effect.Effect<A, SharedLogRolledBack | SharedLogUnavailable>

export interface Witness {
  readonly seen: () => Position
  /** The log for this process's nodes. The witness sees their appends. */
  readonly log: SharedLog["Service"]
  /** Fails if the database has lost the entry at this position. Returns the log's last position. */
  readonly require: (position: Position) => Check<Position>
  /** Checks the remembered entry, and then remembers the log's last entry. */
  readonly follow: Check<void>
}

export function make(shared: SharedLog["Service"], first: Position): Witness {
  let seen = first
  const remember = ({ index, term }: Position): void => {
    seen = { term, index }
  }
  const require: Witness["require"] = (after) =>
    shared.read({ after, bytesMax: 0 }).pipe(
      Effect.map(({ head }) => head.last),
      Effect.catchTag("SharedLogTrimmed", ({ trimmed }) => Effect.succeed(trimmed as Position))
    )
  // The database can go back while a node opens the log. So the node's first append checks once more.
  const append: SharedLog["Service"]["append"] = (append) =>
    Effect.suspend(
      (): Check<unknown> => (isSamePosition(append.after, seen) ? Effect.void : require(seen))
    ).pipe(
      Effect.andThen(shared.append(append)),
      Effect.map(() => remember(append.entries.at(-1) ?? append.after))
    )
  return {
    seen: () => seen,
    log: { ...shared, append },
    require,
    follow: Effect.suspend(() => Effect.map(require(seen), remember))
  }
}
