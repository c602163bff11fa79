/**
 * Runs one instance of a service on a log in a database: as a standby, then as the holder, and after a fence
 * or a long outage as a standby again (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/Takeover.test.ts`,
 * `test/layers/replication/postgres/TakeoverSeeds.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import {
  SeatLost,
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable,
  WritesLost
} from "../../../domain/replication/postgres/Errors.ts"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import * as FirstRevision from "../../../domain/store/kv/FirstRevision.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { CacheWatch, type Watched } from "../../../services/replication/CacheWatch.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { SeatStore } from "../../../services/replication/SeatStore.ts"
import { SharedLead } from "../../../services/replication/SharedLead.ts"
import { SharedLog } from "../../../services/replication/SharedLog.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import { IsUrgent } from "../../base/runtime/UrgentWarning.ts"
import * as TelemetryLive from "../../base/telemetry/TelemetryLive.ts"
import * as OpeningProgress from "./OpeningProgress.ts"
import { isSamePosition, newHead } from "./Rules.ts"
import * as SeatNotice from "./SeatNotice.ts"
import * as SeatTurn from "./SeatTurn.ts"
import * as Standby from "./Standby.ts"
import * as Witness from "./Witness.ts"

type NodeServices = SeatNotice.Needs | KvStore | NodeStatus | SharedLead

export interface Options<C> {
  /** Without a cache, the state is in memory. */
  readonly cache: Standby.Cache<C> | undefined
  /** If false, a start creates a missing log. */
  readonly requiresIntactLog: boolean
  /** The `Seat.nameOf` of the one recorded loss that a start accepts. */
  readonly acceptedLoss?: string | undefined
}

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
export type TakeOver<C> = <A, E>(
  candidate: Candidate<A, E>
) => Effect.Effect<Held<A>, C | E | RaiseFailure | SeatLost | Standby.Failure, Scope.Scope>

/** Runs `serve` once for each turn. Fails after a loss, or if another turn would not cure `serve`'s error. */
export const run = Effect.fnUntraced(function* <C, E extends Error>(
  options: Options<C>,
  serve: (takeOver: TakeOver<C>) => Effect.Effect<never, E, Scope.Scope>
): Effect.fn.Return<never, E | WritesLost, SeatStore | SharedLog> {
  const witness = Witness.make(yield* SharedLog, options.cache?.last ?? newHead.last)
  const instance: Standby.Instance<C> = {
    ...options,
    witness,
    accepted: undefined,
    lost: undefined,
    wasDamaged: false,
    stalls: undefined
  }
  for (;;) {
    const turn = yield* SeatTurn.make
    const serving = Effect.scoped(serve((candidate) => hold(instance, turn, candidate)))
    // A stop waits for the end of the turn, whose waits are bounded.
    yield* Effect.uninterruptibleMask((restore) =>
      Effect.catchCause(restore(serving), (cause) => endTurn(instance, turn, cause))
    )
  }
})

/** Runs after the node has closed. Returns if the process becomes a standby. */
const endTurn = Effect.fnUntraced(function* <E extends Error>(
  instance: Standby.Instance<unknown>,
  turn: SeatTurn.Turn,
  cause: Cause.Cause<E>
): Effect.fn.Return<void, E | WritesLost, SeatStore> {
  const errors = causesOf(Cause.squash(cause))
  const loss = yield* lossAmong(errors, instance.witness)
  const leave = turn.leave(Standby.noticeOf(instance))
  if (loss !== undefined) {
    const record = yield* recordLoss(instance, turn, loss)
    if (record === "superseded") yield* leave
    return yield* new WritesLost({ cause: loss, record, entry: yield* entryToAccept(loss) })
  }
  if (!errors.some(isPassing)) return yield* Effect.andThen(leave, Effect.failCause(cause))
  // The seat is left to lapse. That slows a fight with a program that knows no seats.
  yield* urgently(TelemetryLive.log({ _tag: "SeatLost", reason: errors[0]!.message }))
})

/**
 * A node also halts if the database has lost only its lead, or a piece of a snapshot. So the witness decides.
 * Without an answer, the next turn decides.
 */
function lossAmong(
  errors: ReadonlyArray<Error>,
  witness: Witness.Witness
): Effect.Effect<SharedLogRolledBack | undefined> {
  const suspicion = errors.find((error) => error instanceof SharedLogRolledBack)
  if (suspicion === undefined) return Effect.undefined
  return Effect.andThen(witness.check, witness.learn(suspicion.seen as Position)).pipe(
    Effect.interruptible,
    RunningClock.timeout(verdictMillisMax),
    Effect.match({
      onSuccess: () => undefined,
      onFailure: (error) => (error instanceof SharedLogRolledBack ? error : undefined)
    })
  )
}

const verdictMillisMax = 5_000

/** A loss that was accepted long ago must not stop the service again. */
function recordLoss(
  { accepted }: Standby.Instance<unknown>,
  turn: SeatTurn.Turn,
  { last, seen }: SharedLogRolledBack
): Effect.Effect<WritesLost["record"]> {
  if (accepted === undefined) return Effect.succeed("skipped")
  const hasGoneOn = last.index >= seen.index || last.term > seen.term
  return hasGoneOn ? Effect.succeed("superseded") : turn.record(seen as Position)
}

/** Another instance may have recorded a newer entry than this process knows, so the seat decides. */
const entryToAccept = Effect.fnUntraced(function* ({ seen }: SharedLogRolledBack) {
  const body = yield* Effect.orElseSucceed((yield* SeatStore).read, () => Seat.absent)
  const { last, lost } = Seat.noticeOf(body)
  const entry = lost ?? (last && isSamePosition(last, seen as Position) ? last : undefined)
  return entry && Seat.nameOf(entry)
})

const hold = Effect.fnUntraced(function* <A, C, E>(
  instance: Standby.Instance<C>,
  turn: SeatTurn.Turn,
  { keystore, node: layer, onFit }: Candidate<A, E>
) {
  const { wasOffered } = yield* urgently(
    Effect.provide(Standby.awaitSeat(instance, turn, onFit), Layer.fresh(keystore))
  )
  yield* TelemetryLive.log({ _tag: "SeatTaken" })
  let cache: Watched | undefined
  let wasStuck = false
  // This runs after the node has closed, which waits for the disk.
  yield* Effect.addFinalizer(() =>
    Effect.map(MonotonicClock.nowMillis, (endMillis) => {
      if (wasStuck) instance.stalls = { count: (instance.stalls?.count ?? 0) + 1, endMillis }
    })
  )
  // A standby takes no offer from an opening, which has no level. So a stuck opening stops beating.
  let ofNode: Effect.Effect<Seat.Notice> = Effect.gen(function* () {
    while (Seat.isStuck(cache?.writeWaitMillis?.())) {
      wasStuck = true
      yield* Effect.sleep(Seat.beatMillis)
    }
    return {}
  })
  let offer: Seat.Offer | undefined
  const notice = Effect.gen(function* () {
    const fields = yield* ofNode
    offer = fields.offer
    return { ...fields, ...Standby.noticeOf(instance) }
  })
  const beats = yield* Effect.forkScoped(turn.keep(notice))
  const ousted = Effect.flatMap(Fiber.join(beats), () => Effect.fail(new SeatLost({ offer })))
  // The previous holder closes at its next beat. It can then finish its requests, and free a shared address.
  if (wasOffered) yield* Effect.sleep(2 * Seat.beatMillis)
  const { log, report } = OpeningProgress.make(instance.witness.log)
  // A disk can hold up the opening until the seat has lapsed. The lead would then fence the next holder.
  const lead: typeof log.lead = Effect.fnUntraced(function* (own) {
    while (!(yield* turn.beat(notice))) yield* Effect.sleep(Seat.beatMillis)
    return yield* log.lead(own)
  })
  const opening = layer.pipe(
    Layer.provide(Layer.succeed(SharedLog, { ...log, lead })),
    Layer.build,
    Effect.provideService(CacheWatch, (store) => {
      cache = store
    })
  )
  const node = yield* Effect.raceAllFirst([opening, ousted, urgently(report)])
  const own: Context.Context<NodeServices> = node
  const isRunning = () => Context.get(own, NodeStatus).read().halted === undefined
  if (instance.lost !== undefined) yield* Effect.raceFirst(raiseRevision(own, isRunning), ousted)
  if (isRunning()) {
    ofNode = Effect.map(SeatNotice.of(own), (fields) => {
      if (Context.get(own, DamageMark).current() !== undefined) instance.wasDamaged = true
      else if (fields.offer?.isDamaged) wasStuck = true
      return fields
    })
    if (instance.lost !== undefined) {
      instance.lost = undefined
      yield* turn.beat(notice)
    }
  }
  // An idle holder must notice too that commits hang, that it is fenced, or that the database went back.
  const confirm = Effect.ignore(Context.get(own, SharedLead).confirmed)
  yield* Effect.provideContext(Periodic.every("confirmation", Seat.beatMillis, confirm), own)
  return { node, ousted }
})

type RaiseFailure = Effect.Error<ReturnType<Required<KvStore["Service"]>["raiseRevision"]>>

/** Skips the revisions of the lost writes. The node's caller reports a halt. */
const raiseRevision = Effect.fnUntraced(function* (
  node: Context.Context<NodeServices>,
  isRunning: () => boolean
): Effect.fn.Return<void, RaiseFailure> {
  const nowMillis = yield* Clock.currentTimeMillis
  const atLeast = FirstRevision.after(Context.get(node, AppliedState).revision, { nowMillis })
  // A new leader must register before it seals an entry.
  yield* Context.get(node, KvStore).raiseRevision!(atLeast).pipe(
    Effect.retry({ while: isRunning, schedule: Schedule.spaced(Seat.pollMillis), times: 40 }),
    Effect.catch((failure) => (isRunning() ? Effect.fail(failure) : Effect.void))
  )
})

const urgently = Effect.provideService(IsUrgent, true)

const causesOf = (error: unknown): ReadonlyArray<Error> =>
  error instanceof Error ? [error, ...causesOf(error.cause)] : []

/** A snapshot is trimmed under a new holder if the previous holder's last save arrives late. */
const passing = [
  SeatLost,
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
]

/** Whether the process becomes a standby after this failure, unless a write is lost. */
const isPassing = (error: Error): boolean => passing.some((kind) => error instanceof kind)
