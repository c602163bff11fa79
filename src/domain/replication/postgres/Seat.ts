/**
 * Decides which instance of a service opens a log in a database (SPEC §25).
 *
 * The seat is one record. Its holder changes it at every beat. A standby claims it by compare-and-swap, once
 * it is free or has been silent for its lifetime. The seat only keeps instances from fencing each other in
 * turn: no read or write relies on it.
 * Proof: `test/domain/replication/postgres/Seat.test.ts`.
 */
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { ClusterId, KeyId, LogIndex, Term } from "../../Ids.ts"
import type { Position } from "../raft/Position.ts"

export const recordName = "seat"
export const beatMillis = 1_000
export const pollMillis = 250
export const lifetimeMillis = 10_000
/** After this many silent beats, an instance may record a loss in another holder's seat. */
export const recordBeats = 3
export const recordMillisMax = 10_000
/** A holder's id has twice as many hex digits. An id holds the seat at most once. */
export const holderBytes = 16

const Entry = Schema.Struct({ term: Term, index: LogIndex })

/**
 * Whether a holder's disk hangs, given how long one write to its cache has waited. A load, the database or
 * the KEK can stop the holder's progress too, but none of them lengthens that wait.
 */
export const isStuck = (writeWaitMillis = 0): boolean => writeWaitMillis >= lifetimeMillis

/**
 * A holder with a full or damaged cache offers its seat to a standby whose disk has `freeBytesMin`. A stuck
 * cache counts as damaged.
 */
const Offer = Schema.Struct({ isDamaged: Schema.Boolean, freeBytesMin: Schema.Int })
export type Offer = typeof Offer.Type

/** What a holder tells the standbys. Unknown fields are ignored, so a later release can add some. */
const Notice = Schema.Struct({
  /** The log's level. It is present once the holder has opened the log. */
  level: Schema.optionalKey(Schema.Int),
  /** A key that encrypts nothing. It is wrapped for the log's KEKs, so a standby can test its own KEK. */
  probe: Schema.optionalKey(
    Schema.Struct({ id: KeyId, clusterId: ClusterId, wrapped: Schema.String })
  ),
  /** The newest acknowledged entry that the process knows. */
  last: Schema.optionalKey(Entry),
  /** The record of a loss: the newest acknowledged entry that the database is known to lack. */
  lost: Schema.optionalKey(Entry),
  offer: Schema.optionalKey(Offer)
})
export type Notice = typeof Notice.Type

const decodeNotice = Schema.decodeUnknownOption(Schema.fromJsonString(Notice))

const beatDigits = 12
/** It sorts after every number, so no late beat takes a freed seat back. */
const freeMark = "free".padEnd(beatDigits, "-")

/** The bodies of one holder begin with its id, and sort in the order of `beat`. */
export const bodyOf = (holder: string, beat: number | "free", notice: Notice = {}): string =>
  `${holder}${beat === "free" ? freeMark : String(beat).padStart(beatDigits, "0")}${JSON.stringify(notice)}`

/** The body of a seat that has no record yet. */
export const absent = ""

const isFree = (body: string): boolean =>
  body === absent || body.startsWith(freeMark, 2 * holderBytes)

export const noticeOf = (body: string): Notice =>
  Option.getOrElse(decodeNotice(body.slice(2 * holderBytes + beatDigits)), () => ({}))

export const newerOf = (entry: Position, other: Position | undefined): Position =>
  other !== undefined && other.index > entry.index ? other : entry

/**
 * Returns the notice that records a loss in place of `notice`, and keeps a newer entry of that notice. A
 * record of another term gives way: the database may have returned to the record of a loss that was accepted.
 */
export const withLoss = ({ last, lost }: Notice, entry: Position): Notice => ({
  last: newerOf(entry, last),
  lost: lost?.term === entry.term ? newerOf(entry, lost) : entry
})

/** Names a lost entry for `--accept-loss`. A later loss can have the same index, but not the same term. */
export const nameOf = ({ index, term }: Position): string => `${index}-${term}`

/** What a standby has seen of the seat. */
export interface Watch {
  readonly body: string | undefined
  /** For how long the database has been returning `body`. */
  readonly silentMillis: number
  /** The time of the last poll, unless that poll failed. */
  readonly answeredAtMillis: number | undefined
}

export const unwatched: Watch = { body: undefined, silentMillis: 0, answeredAtMillis: undefined }

/** A holder cannot beat during an outage, so the lifetime begins again after a failed poll. */
export const failed = (watch: Watch): Watch => ({ ...unwatched, body: watch.body })

export interface Observation {
  readonly body: string
  readonly watch: Watch
  /** Present if the seat has changed. The first body may be a dead holder's, whose notice is outdated. */
  readonly notice: Notice | undefined
  readonly mayClaim: boolean
  readonly mayRecord: boolean
}

/** Takes the answer of one poll. `nowMillis` is on the standby's own clock, and `self` is its id. */
export function observe(
  watch: Watch,
  { body, nowMillis, self }: { body: string; nowMillis: number; self: string }
): Observation {
  const isSame = body === watch.body
  // A long gap between two polls can hide an outage, so it counts only as one beat.
  const gapMillis = Math.min(nowMillis - (watch.answeredAtMillis ?? nowMillis), beatMillis)
  const silentMillis = isSame ? watch.silentMillis + gapMillis : 0
  const isChanged = !isSame && watch.body !== undefined
  // The standby finds its own id if the answer to its claim was lost.
  const isVacant = isFree(body) || body.startsWith(self)
  return {
    body,
    watch: { body, silentMillis, answeredAtMillis: nowMillis },
    notice: isChanged ? noticeOf(body) : undefined,
    mayClaim: isVacant || silentMillis >= lifetimeMillis,
    mayRecord: isVacant || silentMillis >= recordBeats * beatMillis
  }
}
