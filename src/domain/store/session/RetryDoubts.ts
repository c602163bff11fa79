/**
 * Lets a recovery replay the writes of sessions whose records are damaged (SPEC §26). A node never does that.
 *
 * Such a write is applied, unless the replay has already applied it. It may still repeat a write from before
 * the replay, so it is counted. The applier can roll entries back and apply them again, so every note here
 * names its place in the log.
 * Proof: `RetryDoubts.test.ts`, `test/layers/replication/integrity/DamagedReplay.test.ts`.
 */
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { LogIndex } from "../../Ids.ts"
import type { Payload } from "../../replication/log/Payload.ts"
import type { SessionId, SessionSequence } from "../../replication/log/Request.ts"
import { ValueCorrupted } from "../kv/Errors.ts"
import type { Place } from "./SessionRecord.ts"
import type { Known } from "./SessionWrites.ts"

/** A session whose records no longer say which of its writes were applied. */
interface Doubted {
  /** The places at which the replay has applied each sequence number. */
  readonly places: Map<number, Array<Place>>
  /** The entries that may have ended the session. Its id and its numbers can then be used again. */
  readonly endIndexes: Set<LogIndex>
}

/** The doubts of one replay. Mutable. */
export class RetryDoubts {
  private readonly sessions = new Map<SessionId, Doubted>()
  private readonly hasLostRows: boolean

  /** With `hasLostRows`, no absent session is believed. */
  constructor({ hasLostRows }: { readonly hasLostRows: boolean }) {
    this.hasLostRows = hasLostRows
  }

  /** Returns the number of writes up to this index that were applied although they may have been retries. */
  countThrough(lastIndex: LogIndex): number {
    return [...this.sessions.values()]
      .flatMap(({ places }) => [...places.values()].flat())
      .filter(({ index }) => index <= lastIndex).length
  }

  /** Runs the write's `lookUp`. Returns `undefined` if the write must be applied without its session. */
  find(write: SessionSequence & { readonly place: Place }, lookUp: () => Known): Known | undefined {
    const { place, sequence, sessionId } = write
    const known = this.sessions.has(sessionId) ? undefined : unlessDamaged(lookUp)
    const isAbsent = known?._tag === "Refused" && known.refusal._tag === "SessionUnknown"
    if (known !== undefined && !(isAbsent && this.hasLostRows)) return known
    const { endIndexes, places } = this.doubt(sessionId)
    const earlier = (places.get(sequence) ?? []).filter((other) => isBefore(other, place))
    const last = earlier.at(-1)
    if (last && ![...endIndexes].some((index) => last.index < index && index < place.index))
      return { _tag: "Repeated", result: new Uint8Array(0) }
    places.set(sequence, [...earlier, place])
    return undefined
  }

  /** Runs `apply`. Returns `undefined` if the entry only maintains the sessions, and meets their damage. */
  around<A>(payload: Payload, index: LogIndex, apply: () => A): A | undefined {
    switch (payload._tag) {
      case "OpenSession": {
        // The session may be among the lost rows. A new record would make its retries look new.
        if (this.hasLostRows) return undefined
        const outcome = unlessDamaged(apply)
        if (outcome === undefined) this.doubt(payload.sessionId)
        return outcome
      }
      case "ExpireSessions": {
        const outcome = unlessDamaged(apply)
        for (const { sessionId } of payload.sessions) {
          const session = outcome ? this.sessions.get(sessionId) : this.doubt(sessionId)
          session?.endIndexes.add(index)
        }
        return outcome
      }
      case "PurgeResults":
      case "Reseal":
        return unlessDamaged(apply)
      default:
        return apply()
    }
  }

  private doubt(sessionId: SessionId): Doubted {
    const session = this.sessions.get(sessionId) ?? { places: new Map(), endIndexes: new Set() }
    this.sessions.set(sessionId, session)
    return session
  }
}

const isBefore = (one: Place, other: Place): boolean =>
  one.index < other.index || (one.index === other.index && one.position < other.position)

/** Damage to any other table still throws. */
function unlessDamaged<A>(read: () => A): A | undefined {
  try {
    return read()
  } catch (error) {
    const isOfRecord = error instanceof RecordCorrupted && error.record.startsWith("sessions")
    if (isOfRecord || error instanceof ValueCorrupted) return undefined
    throw error
  }
}
