/**
 * Waits for the seat of a log in a database, and checks at each beat that a takeover would work (SPEC §25).
 *
 * A standby has no node, no state and no client port.
 * Proof: `test/layers/replication/postgres/Takeover.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Backoff from "../../../domain/Backoff.ts"
import {
  SharedLogMissing,
  SharedLogMoving,
  type SharedLogRolledBack,
  type SharedLogUnavailable,
  type StandbyUnfit
} from "../../../domain/replication/postgres/Errors.ts"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as TelemetryLive from "../../base/telemetry/TelemetryLive.ts"
import * as BegunMove from "./BegunMove.ts"
import { isSamePosition } from "./Rules.ts"
import * as SeatNotice from "./SeatNotice.ts"
import type { Turn } from "./SeatTurn.ts"
import type { Witness } from "./Witness.ts"

export type Failure =
  | SharedLogMissing
  | SharedLogMoving
  | SharedLogRolledBack
  | SharedLogUnavailable
  | StandbyUnfit

/** The state that an instance keeps on its disk. */
export interface Cache<E> {
  /** The last entry that the cache had applied when the process started. */
  readonly last: Position | undefined
  readonly empty: Effect.Effect<void, E>
  readonly freeBytes: () => number
}

/** What a process keeps from one turn to the next. */
export interface Instance<E> {
  readonly witness: Witness
  readonly cache: Cache<E> | undefined
  readonly requiresIntactLog: boolean
  readonly acceptedLoss?: string | undefined
  /** The lost entries that the start has accepted. It is `undefined` until the start's check has passed. */
  accepted: ReadonlyArray<Position> | undefined
  /** An accepted loss whose record stays in the seat until this process has raised the revision. */
  lost: Position | undefined
  /** Whether its cache has had a mark. The damage may be in the database, so no time heals this. */
  wasDamaged: boolean
  /** In how many turns its disk was stuck, and when the last of them ended. */
  stalls: { readonly count: number; readonly endMillis: number } | undefined
}

/** For how long a stall counts against an instance, after its node has closed and so its disk works again. */
const stallPauses: Backoff.Pauses = { min: 2 * Seat.lifetimeMillis, max: 600_000 }

/** The fields that every body of this process has. */
export const noticeOf = ({ lost, witness }: Instance<unknown>): Seat.Notice => ({
  last: witness.seen(),
  ...(lost && { lost })
})

/** Returns once the turn holds the seat. `wasOffered` is true if the previous holder is still serving. */
export const awaitSeat = Effect.fnUntraced(function* <C, E>(
  instance: Instance<C>,
  turn: Turn,
  onFit: Effect.Effect<void, E>
): Effect.fn.Return<{ readonly wasOffered: boolean }, C | E | Failure, Keystore> {
  const { cache, witness } = instance
  const { log } = witness
  const keystore = yield* Keystore
  const fitOnce = yield* Effect.cached(Effect.andThen(cache?.empty ?? Effect.void, onFit))
  const logOnce = yield* Effect.cached(TelemetryLive.log({ _tag: "StandingBy" }))
  const warnOnce = yield* Effect.cached(warnOfRefusal(instance))
  let isChecked = false
  let isMissing = false
  const { mayClaim } = yield* turn.take(
    Effect.fnUntraced(function* ({ body, mayClaim, notice }) {
      if (notice !== undefined || mayClaim || !isChecked) {
        yield* requireEntries(instance, Seat.noticeOf(body))
        isMissing = witness.seen().index === 0 && (yield* log.head).last.index === 0
        if (isMissing && instance.requiresIntactLog)
          return yield* new SharedLogMissing({ log: log.name })
        isChecked = true
      }
      let takesOffer = false
      if (notice?.level !== undefined) {
        yield* SeatNotice.requireFit(notice, keystore)
        yield* fitOnce
        const { offer } = notice
        if (offer?.isDamaged && isSuspect(instance, yield* MonotonicClock.nowMillis))
          yield* warnOnce
        else if (offer !== undefined)
          takesOffer = cache === undefined || cache.freeBytes() >= offer.freeBytesMin
      }
      if (!mayClaim && !takesOffer) return yield* Effect.as(logOnce, undefined)
      // A program's move knows no seat, and opening the log would end that move.
      if (BegunMove.isUnfinished(yield* log.records)) {
        return yield* new SharedLogMoving({ leader: (yield* log.head).lead.leader })
      }
      return noticeOf(instance)
    })
  )
  if (isMissing) {
    yield* Effect.logWarning(
      `the database has no log ${log.name}, so this instance creates an empty log. If you expected data, check --database, --database-log and the role's search_path`
    )
  }
  return { wasOffered: !mayClaim }
})

/**
 * Checks the entry that this process remembers, and those that the seat names. Even a dead holder's entry was
 * acknowledged. Only a start can accept a loss, and only if `acceptedLoss` names the seat's record.
 */
const requireEntries = Effect.fnUntraced(function* (
  instance: Instance<unknown>,
  notice: Seat.Notice
) {
  const { accepted, acceptedLoss, witness } = instance
  yield* witness.check
  const named = notice.lost ?? notice.last
  const isNamed = named !== undefined && Seat.nameOf(named) === acceptedLoss
  const missing: Array<Position> = []
  for (const entry of [notice.last, notice.lost]) {
    if (entry === undefined) continue
    const isAccepted = accepted?.some((other) => isSamePosition(other, entry)) ?? isNamed
    yield* Effect.catchTag(witness.learn(entry), "SharedLogRolledBack", (loss) =>
      isAccepted ? Effect.succeed(missing.push(entry)) : Effect.fail(loss)
    )
  }
  instance.lost = missing.at(-1)
  instance.accepted ??= missing
  if (accepted !== undefined || instance.lost === undefined) return
  yield* Effect.logWarning(
    `the database has lost acknowledged writes of the log ${witness.log.name}, up to entry ${instance.lost.index} at least. This start accepts the loss. Remove again any client or KEK that the lost writes had removed`
  )
})

/** Two bad disks must not take turns quickly. Unlike free space, their health cannot be measured. */
const isSuspect = ({ stalls, wasDamaged }: Instance<unknown>, nowMillis: number): boolean =>
  wasDamaged ||
  (stalls !== undefined &&
    nowMillis < stalls.endMillis + Backoff.millis(stalls.count - 1, stallPauses))

const warnOfRefusal = ({ wasDamaged }: Instance<unknown>): Effect.Effect<void> =>
  Effect.logWarning(
    wasDamaged
      ? "this standby does not replace the damaged or stuck holder, because its own cache was damaged too. Check its disk, and restart it"
      : "this standby waits before it replaces the damaged or stuck holder, because its own disk was stuck recently"
  )
