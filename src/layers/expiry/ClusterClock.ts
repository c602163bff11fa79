/**
 * Keeps the time on which a majority of the voters agrees (SPEC §28).
 *
 * Each member polls the voters itself, and only while it needs the time. Between two polls, the monotonic
 * clock advances the result. Proof: `test/layers/expiry/Clocks.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as ClockVote from "../../domain/expiry/ClockVote.ts"
import type * as ExpiryFault from "../../domain/expiry/ExpiryFault.ts"
import type { MemberId } from "../../domain/Ids.ts"
import { Boot } from "../../services/admission/Boot.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import type { KeyExpiry } from "../../services/expiry/KeyExpiry.ts"
import { MemberConnection } from "../../services/front/MemberConnection.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as Survey from "../runtime/Survey.ts"

export interface ClusterClock
  extends Pick<KeyExpiry["Service"], "agreedMillis" | "ownMillis" | "pollClocks"> {
  /** The agreed time. Without it, the later of this node's estimates, so that no expired key is served. */
  readonly latestMillis: () => number
  readonly fault: () => Exclude<ExpiryFault.Reason, "off"> | undefined
}

export const pollMillis = 10_000
/** A result outlives two failed polls. */
const validMillis = 3 * pollMillis
const pauseMillis = 250
/** A slower answer says too little about the voter's clock. */
const answerMillisMax = 1_000

/** The result of a poll. An offset is a wall clock minus this node's monotonic clock. */
interface Agreement {
  readonly atMillis: number
  readonly offset: number
  readonly ownOffset: number
}

export const make: Effect.Effect<ClusterClock, never, AppliedState | Boot> = Effect.gen(
  function* () {
    const applied = yield* AppliedState
    const clock = yield* Clock.Clock
    const { memberId: self } = yield* Boot
    const monotonicMillis = yield* MonotonicClock.now
    const isWanted = yield* Latch.make(false)
    const ownMillis = (): number => Math.max(0, Math.floor(clock.currentTimeMillisUnsafe()))
    const ownOffset = (): number => ownMillis() - monotonicMillis()
    const isOwnClockNear = (offset: number): boolean =>
      Math.abs(ownOffset() - offset) <= ClockVote.toleranceMillis
    let last: Agreement | undefined
    let hasFailed = false

    const agreedMillis = (): number | undefined => {
      const { voters } = applied.members.configuration
      if (voters.length === 1 && voters[0] === self) return ownMillis()
      const nowMillis = monotonicMillis()
      // A jump of the wall clock can mean that the machine was suspended, and its monotonic clock with it.
      const current = last !== undefined && isOwnClockNear(last.ownOffset) ? last : undefined
      const ageMillis = nowMillis - (current?.atMillis ?? Number.NEGATIVE_INFINITY)
      if (ageMillis >= pollMillis) isWanted.openUnsafe()
      return current && ageMillis < validMillis ? Math.floor(nowMillis + current.offset) : undefined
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
      const offset = ClockVote.agreedOf(Survey.answersOf(replies).flat(), voters.length)
      hasFailed = offset === undefined
      if (offset !== undefined) last = { ...start, offset }
      yield* isWanted.close
      yield* Effect.sleep(pauseMillis)
    })
    return {
      ownMillis,
      agreedMillis,
      latestMillis: () =>
        agreedMillis() ??
        Math.max(ownMillis(), last === undefined ? 0 : monotonicMillis() + last.offset),
      fault: () => {
        const millis = agreedMillis()
        if (millis === undefined) return hasFailed ? "noAgreement" : undefined
        return isOwnClockNear(millis - monotonicMillis()) ? undefined : "clockWrong"
      },
      pollClocks: Effect.forever(poll)
    }
  }
)
