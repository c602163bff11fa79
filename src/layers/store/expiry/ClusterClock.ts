/**
 * Keeps the time on which a majority of the voters agrees (SPEC §28).
 *
 * Each member polls the voters itself, and only while it needs the time. Between two polls, the monotonic
 * clock advances the result. Proof: `test/layers/store/expiry/Clocks.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { MemberId } from "../../../domain/Ids.ts"
import * as ClockVote from "../../../domain/store/expiry/ClockVote.ts"
import type * as ExpiryFault from "../../../domain/store/expiry/ExpiryFault.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import * as WallClock from "../../base/runtime/WallClock.ts"

export interface ClusterClock {
  readonly ownMillis: () => number
  /** The time by which keys are deleted, or `undefined` if it is not known now. */
  readonly agreedMillis: () => number | undefined
  /** The time from which a time to live counts. It is never before the agreed time. */
  readonly stampMillis: () => number | undefined
  /** The agreed time. Without it, the later of this node's estimates, so that no expired key is served. */
  readonly latestMillis: () => number
  /** The time until a poll is due. It is not positive while the result of that poll is missing. */
  readonly freshMillis: () => number
  readonly fault: () => Extract<ExpiryFault.Reason, "clockWrong" | "noAgreement"> | undefined
  /** Describes the clocks if a majority has just answered, and yet there is no agreed time. */
  readonly disagreement: () => string | undefined
  readonly pollClocks: Effect.Effect<never, never, MemberConnection>
}

export const pollMillis = 10_000
/** A result stays valid for 20 s in which the next poll fails. */
const validMillis = 3 * pollMillis
const pauseMillis = 250
/** A slower answer says too little about the voter's clock. */
const answerMillisMax = 1_000

/** Voters that do not answer for less than this, as during a start, are not reported. */
const silenceMillisMax = validMillis - pollMillis

/** A disagreement outlasts the next poll. */
const disagreementMillis = 3 * answerMillisMax

/** The start of a poll. An offset is a wall clock minus this node's monotonic clock. */
interface Poll {
  readonly atMillis: number
  readonly ownOffset: number
}

/** A poll without a vote. */
interface FailedPoll extends Poll {
  /** The readings, if a majority has answered. */
  readonly clocks: string | undefined
  /** The start of the first of the polls that have failed in a row. */
  readonly sinceMillis: number
}

/** A vote on the offsets. */
type Agreement = Poll & ClockVote.Vote

export const make: Effect.Effect<ClusterClock, never, AppliedState | Boot> = Effect.gen(
  function* () {
    const applied = yield* AppliedState
    const clock = yield* Clock.Clock
    const { memberId: self } = yield* Boot
    const monotonicMillis = yield* MonotonicClock.now
    const isWanted = yield* Latch.make(false)
    const ownMillis = (): number => WallClock.nowMillisUnsafe(clock)
    const ownOffset = (): number => ownMillis() - monotonicMillis()
    const isOwnClockNear = (offset: number): boolean =>
      Math.abs(ownOffset() - offset) <= ClockVote.toleranceMillis
    /** A vote with a spread counts only once the last vote without one has lapsed. */
    let exact: Agreement | undefined
    let last: Agreement | undefined
    let failure: FailedPoll | undefined

    /** A jump of the wall clock can mean that the machine was suspended, and its monotonic clock with it. */
    const ageOf = (poll: Poll | undefined): number =>
      poll !== undefined && isOwnClockNear(poll.ownOffset)
        ? monotonicMillis() - poll.atMillis
        : Number.POSITIVE_INFINITY
    /** Polls pause while no key has a deadline, so an old failure says nothing about the present. */
    const recentFailure = (): FailedPoll | undefined =>
      ageOf(failure) < validMillis ? failure : undefined
    const isSoleVoter = (): boolean => {
      const { voters } = applied.members.configuration
      return voters.length === 1 && voters[0] === self
    }
    const now = (): ClockVote.Vote | undefined => {
      if (isSoleVoter()) {
        const millis = ownMillis()
        return { earliest: millis, latest: millis }
      }
      if (ageOf(last) >= pollMillis) isWanted.openUnsafe()
      const vote = [exact, last].find((agreement) => ageOf(agreement) < validMillis)
      const nowMillis = monotonicMillis()
      return (
        vote && {
          earliest: Math.floor(nowMillis + vote.earliest),
          latest: Math.floor(nowMillis + vote.latest)
        }
      )
    }
    const textOf = ({ answer, member }: Survey.Reply<MemberId, Array<number>, unknown>): string => {
      const [offset = Number.NaN] = answer._tag === "Success" ? answer.success : []
      const time: string | null = new Date(monotonicMillis() + offset).toJSON()
      return `${applied.members.byId.get(member)?.nodeName ?? member}: ${time ?? "no answer"}`
    }
    /** The reading counts from the answer's arrival, so a delay can only make a clock look slow. */
    const offsetsOf = Effect.fnUntraced(function* (voter: MemberId) {
      if (voter === self) return [ownOffset()]
      const { ask } = yield* MemberConnection
      const askedMillis = monotonicMillis()
      const reading = yield* Effect.sandbox(ask(voter, (member) => member.MemberClock()))
      const nowMillis = monotonicMillis()
      return nowMillis - askedMillis > answerMillisMax ? [] : [reading - nowMillis]
    })
    const poll = Effect.gen(function* () {
      yield* isWanted.await
      const { voters } = applied.members.configuration
      const start = { atMillis: monotonicMillis(), ownOffset: ownOffset() }
      const replies = yield* Survey.run(voters, offsetsOf, answerMillisMax)
      const offsets = Survey.answersOf(replies).flat()
      const vote = ClockVote.of(offsets, voters.length)
      if (vote === undefined) {
        const hasMajority = 2 * offsets.length > voters.length
        const clocks = hasMajority ? replies.map(textOf).join(", ") : undefined
        failure = { ...start, clocks, sinceMillis: recentFailure()?.sinceMillis ?? start.atMillis }
      } else {
        failure = undefined
        last = { ...start, ...vote }
        if (vote.earliest === vote.latest) exact = last
      }
      yield* isWanted.close
      yield* Effect.sleep(pauseMillis)
    })
    return {
      ownMillis,
      agreedMillis: () => now()?.earliest,
      stampMillis: () => now()?.latest,
      latestMillis: () =>
        now()?.earliest ??
        Math.max(ownMillis(), last === undefined ? 0 : monotonicMillis() + last.earliest),
      freshMillis: () => pollMillis - (isSoleVoter() ? 0 : ageOf(last)),
      fault: () => {
        const vote = now()
        if (vote === undefined) return isFault(recentFailure()) ? "noAgreement" : undefined
        if (vote.earliest !== vote.latest) return "noAgreement"
        return isOwnClockNear(vote.earliest - monotonicMillis()) ? undefined : "clockWrong"
      },
      disagreement: () =>
        now() === undefined && ageOf(failure) < disagreementMillis ? failure?.clocks : undefined,
      pollClocks: Effect.forever(poll)
    }
  }
)

/** Voters that have not answered yet do not disagree. */
const isFault = (failure: FailedPoll | undefined): boolean =>
  failure !== undefined &&
  (failure.clocks !== undefined || failure.atMillis - failure.sinceMillis >= silenceMillisMax)
