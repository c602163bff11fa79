/**
 * Remembers the newest acknowledged entry that a process knows, across its turns as holder and as standby
 * (SPEC §25). Without it, a takeover would accept a database that has lost writes, and use their revisions
 * again. Only the witness decides that a service has lost a write.
 *
 * The witness moves on from an entry only after the database has shown that it still has that entry.
 * Proof: `test/layers/replication/postgres/Witness.test.ts`,
 * `test/layers/replication/postgres/Takeover.test.ts`.
 */
import * as Effect from "effect/Effect"
import type {
  SharedLogRolledBack,
  SharedLogUnavailable
} from "../../../domain/replication/postgres/Errors.ts"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import { isSamePosition, newHead } from "./Rules.ts"

type Check = Effect.Effect<void, SharedLogRolledBack | SharedLogUnavailable>

export interface Witness {
  readonly seen: () => Position
  /** The log for this process's nodes. The witness sees their appends. */
  readonly log: SharedLog["Service"]
  /** Fails if the database has lost the remembered entry. */
  readonly check: Check
  /**
   * Checks another acknowledged entry, and remembers the newer. Run `check` first. The log's last entry would
   * not do: after a cancelled wait, it is visible although no synchronous standby has it.
   */
  readonly learn: (acknowledged: Position) => Check
}

export function make(shared: SharedLog["Service"], first: Position): Witness {
  let seen = first
  const remember = ({ index, term }: Position): void => {
    seen = Seat.newerOf(seen, { term, index })
  }
  const require = (after: Position): Check =>
    shared.read({ after, bytesMax: 0 }).pipe(
      // A replica that lags answers a read, but cannot commit a confirmation.
      Effect.catchTag("SharedLogRolledBack", () => shared.confirm(newHead.lead, after)),
      Effect.catchTag(["SharedLogFenced", "SharedLogTrimmed"], () => Effect.void),
      Effect.asVoid
    )
  // The database can go back while a node opens the log. So the node's first append checks once more.
  const append: SharedLog["Service"]["append"] = (append) =>
    Effect.suspend(() => (isSamePosition(append.after, seen) ? Effect.void : require(seen))).pipe(
      Effect.andThen(shared.append(append)),
      Effect.map(() => remember(append.entries.at(-1) ?? append.after))
    )
  return {
    seen: () => seen,
    log: { ...shared, append },
    check: Effect.suspend(() => require(seen)),
    learn: Effect.fnUntraced(function* (acknowledged) {
      if (!isSamePosition(acknowledged, seen)) yield* require(acknowledged)
      remember(acknowledged)
    })
  }
}
