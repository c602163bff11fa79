/**
 * Finds the sessions that have been idle long enough to expire (SPEC §7).
 *
 * A node notes, on its own clock, how far it has applied the log. A session whose `lastIndex` was applied at
 * such a moment has been idle at least since then. So a session can expire late but never early.
 *
 * The leader expires a session with a log entry, which includes the `lastIndex` that the leader saw. If the
 * session is used again before that entry is applied, the session's `lastIndex` no longer matches the value
 * in the entry, and the session is kept. Proof: `IdleSessions.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import type { IdleSession } from "../../replication/log/Payload.ts"

interface Note {
  readonly applied: LogIndex
  readonly atMillis: number
}

/** Mutable. It holds only the notes of the last `idleMillis`. */
export class IdleSessions {
  private readonly idleMillis: number
  private notes: Array<Note> = []
  private idleThrough = 0

  constructor({ idleMillis }: { readonly idleMillis: number }) {
    this.idleMillis = idleMillis
  }

  note(applied: LogIndex, nowMillis: number): void {
    if ((this.notes.at(-1)?.applied ?? this.idleThrough) !== applied)
      this.notes.push({ applied, atMillis: nowMillis })
    while (this.notes[0] !== undefined && nowMillis - this.notes[0].atMillis >= this.idleMillis) {
      this.idleThrough = this.notes.shift()!.applied
    }
  }

  /** True if more time changes nothing until a later entry is applied. */
  isSettledAt(applied: LogIndex): boolean {
    return this.idleThrough === applied
  }

  /**
   * Returns the sessions that had been idle long enough at the latest note, the longest idle first. A session
   * that was last used at or before `oldThrough` counts as idle too.
   */
  among(sessions: ReadonlyArray<IdleSession>, oldThrough = 0): ReadonlyArray<IdleSession> {
    return sessions
      .filter(({ lastIndex }) => lastIndex <= Math.max(this.idleThrough, oldThrough))
      .sort((one, other) => one.lastIndex - other.lastIndex)
  }

  /** Drops all idle times. */
  forget(): void {
    this.notes = []
    this.idleThrough = 0
  }
}
