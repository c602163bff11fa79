/**
 * Runs one instance of a service on a log in a database: as a standby, then as the holder, and after a fence
 * or a long outage as a standby again (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseService.test.ts`, `test/e2e/DatabaseTroubles.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import {
  SeatLost,
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../domain/database-log/Errors.ts"
import * as Seat from "../../domain/database-log/Seat.ts"
import type { Position } from "../../domain/raft/Position.ts"
import type { SeatStore } from "../../services/database-log/SeatStore.ts"
import { SharedLead } from "../../services/database-log/SharedLead.ts"
import { SharedLog } from "../../services/database-log/SharedLog.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as Periodic from "../runtime/Periodic.ts"
import { IsUrgent } from "../runtime/UrgentWarning.ts"
import * as TelemetryLive from "../telemetry/TelemetryLive.ts"
import { newHead } from "./Rules.ts"
import * as SeatNotice from "./SeatNotice.ts"
import * as SeatTurn from "./SeatTurn.ts"
import * as Standby from "./Standby.ts"
import * as Witness from "./Witness.ts"

type NodeServices = SeatNotice.Needs | NodeStatus | SharedLead

/** What an instance brings to one turn. */
export interface Candidate<A, E> {
  /** It is built first, so an instance without its key service claims nothing. */
  readonly keystore: Layer.Layer<Keystore, E>
  /** Runs once: when a holder serves, this process could replace it, and the database has lost nothing. */
  readonly onFit: Effect.Effect<void, E>
  readonly node: Layer.Layer<A | NodeServices, E, SharedLog>
}

export interface Held<A> {
  readonly node: Context.Context<A | NodeServices>
  /** Fails once the node must close, although it has not halted. */
  readonly ousted: Effect.Effect<never, SeatLost>
}

/** Waits for the seat, and opens the node. The instance holds both until the scope closes. */
export type TakeOver = <A, E>(
  candidate: Candidate<A, E>
) => Effect.Effect<Held<A>, E | SeatLost | Standby.Failure, Scope.Scope>

/**
 * Runs `serve` once for each turn. Fails with `SharedLogRolledBack` if the database has lost an entry that
 * this process saw, or with an error of `serve` that another turn would not cure.
 */
export const run = Effect.fnUntraced(function* <E extends Error>(
  { cached }: { readonly cached: Position | undefined },
  serve: (takeOver: TakeOver) => Effect.Effect<never, E, Scope.Scope>
): Effect.fn.Return<never, E | SharedLogRolledBack, SeatStore | SharedLog> {
  const witness = Witness.make(yield* SharedLog, cached ?? newHead.last)
  for (;;) {
    const turn = yield* SeatTurn.make
    const error = yield* Effect.scoped(serve((candidate) => hold(turn, witness, candidate))).pipe(
      // After a fence, the seat is left to lapse. That slows a fight with a program that knows no seats.
      Effect.onExit((exit) =>
        Exit.isFailure(exit) && isPassing(Cause.squash(exit.cause))
          ? Effect.void
          : turn.leave({ last: witness.seen() })
      ),
      Effect.flip
    )
    const loss = causesOf(error).find((cause) => cause instanceof SharedLogRolledBack)
    if (loss !== undefined) return yield* loss
    if (!isPassing(error)) return yield* Effect.fail(error)
    yield* urgently(TelemetryLive.log({ _tag: "SeatLost", reason: error.message }))
  }
})

const hold = Effect.fnUntraced(function* <A, E>(
  turn: SeatTurn.Turn,
  witness: Witness.Witness,
  { keystore, node: layer, onFit }: Candidate<A, E>
) {
  yield* urgently(
    Effect.provide(Standby.awaitSeat({ turn, witness, onFit }), Layer.fresh(keystore))
  )
  yield* TelemetryLive.log({ _tag: "SeatTaken" })
  let notice: Effect.Effect<Seat.Notice> = Effect.succeed({})
  const beats = yield* Effect.forkScoped(turn.keep(Effect.suspend(() => notice)))
  const ousted = Effect.andThen(Fiber.join(beats), Effect.fail(new SeatLost()))
  const opening = Layer.build(Layer.provide(layer, Layer.succeed(SharedLog, witness.log)))
  const node = yield* Effect.raceFirst(opening, ousted)
  const own: Context.Context<NodeServices> = node
  if (Context.get(own, NodeStatus).read().halted === undefined) notice = SeatNotice.of(own)
  // An idle holder must notice too that commits hang, that it is fenced, or that the database went back.
  const confirm = Effect.ignore(Context.get(own, SharedLead).confirmed)
  yield* Effect.provideContext(Periodic.every("confirmation", Seat.beatMillis, confirm), own)
  return { node, ousted }
})

const urgently = Effect.provideService(IsUrgent, true)

const causesOf = (error: unknown): ReadonlyArray<Error> =>
  error instanceof Error ? [error, ...causesOf(error.cause)] : []

/** A snapshot is trimmed under a new holder if the previous holder's last save arrives late. */
const passing = [SeatLost, SharedLogFenced, SharedLogTrimmed, SharedLogUnavailable]

/** Whether the process becomes a standby after this failure. */
const isPassing = (error: unknown): boolean =>
  causesOf(error).some((cause) => passing.some((kind) => cause instanceof kind))
