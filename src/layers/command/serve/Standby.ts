/**
 * Waits for the seat of a log in a database, and checks at each beat that a takeover would work (SPEC §25).
 *
 * A standby has no node, no state and no client port.
 * Proof: `test/e2e/DatabaseDeployments.test.ts`, `test/e2e/DatabaseTroubles.test.ts`.
 */
import { createServer } from "node:net"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ListenFailure } from "../../../domain/api/Errors.ts"
import { SharedLogMoving } from "../../../domain/database-log/Errors.ts"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import * as BegunMove from "../../database-log/BegunMove.ts"
import type { Turn } from "../../database-log/SeatSql.ts"
import type { Witness } from "../../database-log/Witness.ts"
import * as KeystoreLive from "../../encryption/KeystoreLive.ts"
import * as CsprngNode from "../../node/CsprngNode.ts"
import * as ListenWait from "../../socket/ListenWait.ts"
import * as TelemetryLive from "../../telemetry/TelemetryLive.ts"
import type { Parts } from "./Opening.ts"
import * as SeatNotice from "./SeatNotice.ts"

export interface Options {
  readonly turn: Turn
  readonly witness: Witness
  readonly kek: Parts["kek"]
  /** Runs once: when a holder serves, this process could replace it, and the database has lost nothing. */
  readonly onFit: Effect.Effect<void, Error>
}

/** Returns once the turn holds the seat. The KEK is loaded first, so a missing key service claims nothing. */
export const awaitSeat = ({ kek, ...options }: Options): Effect.Effect<void, Error> =>
  Effect.provide(
    wait(options),
    Layer.fresh(Layer.provide(KeystoreLive.layer, [kek, CsprngNode.layer]))
  )

const wait = Effect.fnUntraced(function* ({ onFit, turn, witness }: Omit<Options, "kek">) {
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

/**
 * Binds the client address for a moment, so that a mistyped one fails before a takeover needs it. An address
 * in use is only a warning, because the holder may run on this machine and give it up.
 */
export const requireAddress = (listen: Endpoint.Endpoint): Effect.Effect<void, ListenFailure> =>
  Effect.callback<void, ListenFailure>((resume) => {
    const server = createServer((socket) => socket.destroy())
    server.once("error", (error) => {
      const failure = new ListenFailure({ listen: Endpoint.format(listen), cause: error.message })
      resume(
        ErrorCode.of(error) === "EADDRINUSE"
          ? Effect.logWarning(
              `${failure.message}; a takeover fails unless the holder frees this address`
            )
          : Effect.fail(failure)
      )
    })
    server.listen(Endpoint.toBind(listen), () => server.close(() => resume(Effect.void)))
  }).pipe(ListenWait.awaited)
