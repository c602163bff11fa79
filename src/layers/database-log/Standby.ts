/**
 * Waits for the seat of a log in a database, and checks at each beat that a takeover would work (SPEC §25).
 *
 * A standby has no node, no state and no client port.
 * Proof: `test/e2e/DatabaseDeployments.test.ts`, `test/e2e/DatabaseTroubles.test.ts`.
 */
import * as Effect from "effect/Effect"
import {
  SharedLogMoving,
  type SharedLogRolledBack,
  type SharedLogUnavailable,
  type StandbyUnfit
} from "../../domain/database-log/Errors.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import * as TelemetryLive from "../telemetry/TelemetryLive.ts"
import * as BegunMove from "./BegunMove.ts"
import * as SeatNotice from "./SeatNotice.ts"
import type { Turn } from "./SeatTurn.ts"
import type { Witness } from "./Witness.ts"

export type Failure = SharedLogMoving | SharedLogRolledBack | SharedLogUnavailable | StandbyUnfit

/** Returns once the turn holds the seat. */
export const awaitSeat = Effect.fnUntraced(function* <E>({
  onFit,
  turn,
  witness
}: {
  readonly turn: Turn
  readonly witness: Witness
  readonly onFit: Effect.Effect<void, E>
}): Effect.fn.Return<void, E | Failure, Keystore> {
  const keystore = yield* Keystore
  const fitOnce = yield* Effect.cached(onFit)
  const logOnce = yield* Effect.cached(TelemetryLive.log({ _tag: "StandingBy" }))
  let isChecked = false
  yield* turn.take(
    Effect.fnUntraced(function* ({ mayClaim, notice = {} }) {
      // A holder that stops over a lost write may be the only process that has seen the write.
      if (notice.last !== undefined) yield* witness.require(notice.last)
      if (notice.level !== undefined) {
        yield* SeatNotice.requireFit(notice, keystore)
        yield* witness.follow
        yield* fitOnce
      } else if (mayClaim || !isChecked) yield* witness.require(witness.seen())
      isChecked = true
      if (!mayClaim) return yield* logOnce
      // A program's move knows no seat, and opening the log would end that move.
      if (BegunMove.isUnfinished(yield* witness.log.records)) {
        return yield* new SharedLogMoving({ leader: (yield* witness.log.head).lead.leader })
      }
    })
  )
})
