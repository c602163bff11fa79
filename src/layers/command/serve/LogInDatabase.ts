/**
 * Opens the node of `sealog serve --database`, whenever this process holds the log's seat (SPEC §25).
 *
 * After a fence or a long outage, the process becomes a standby instead of exiting. It exits if the database
 * has lost an entry that it saw.
 * Proof: `test/e2e/DatabaseService.test.ts`, `test/e2e/DatabaseTroubles.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Runtime from "effect/Runtime"
import type * as Scope from "effect/Scope"
import type { SqlClient } from "effect/sql/SqlClient"
import {
  SharedLogFenced,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../../domain/database-log/Errors.ts"
import * as Seat from "../../../domain/database-log/Seat.ts"
import * as Halt from "../../../domain/engine/Halt.ts"
import { SharedLead } from "../../../services/database-log/SharedLead.ts"
import { SharedLog } from "../../../services/database-log/SharedLog.ts"
import type { NodeSettingsInput } from "../../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { newHead } from "../../database-log/Rules.ts"
import * as SeatSql from "../../database-log/SeatSql.ts"
import * as Witness from "../../database-log/Witness.ts"
import * as DatabaseNode from "../../node/DatabaseNode.ts"
import * as Node from "../../node/Node.ts"
import * as NodeConfigLive from "../../node/NodeConfigLive.ts"
import * as Periodic from "../../runtime/Periodic.ts"
import { IsUrgent } from "../../runtime/UrgentWarning.ts"
import * as DatabaseCache from "../../storage/DatabaseCache.ts"
import * as DatabaseMetrics from "../../telemetry/DatabaseMetrics.ts"
import * as MetricFamily from "../../telemetry/MetricFamily.ts"
import * as TelemetryLive from "../../telemetry/TelemetryLive.ts"
import * as Database from "../Database.ts"
import { logOf } from "../DatabaseFlags.ts"
import { DatabaseRefused } from "../Failure.ts"
import * as KekSource from "../KekSource.ts"
import * as Cache from "./Cache.ts"
import type { Opened, Parts, Place } from "./Opening.ts"
import type { Common, InDatabase } from "./Options.ts"
import * as SeatNotice from "./SeatNotice.ts"
import * as Standby from "./Standby.ts"

type Options = Common & InDatabase

/** What a process keeps from one turn on the seat to the next. */
interface Instance {
  readonly options: Options
  readonly witness: Witness.Witness
  /** True once the process has shown that it can open the log. From then on, `/healthz` always answers. */
  isFit: boolean
}

export const make: (options: Options) => Effect.Effect<Place, Error, Scope.Scope> =
  Effect.fnUntraced(function* (options) {
    yield* refuseMemberFlags(options)
    const { directory } = options
    const cached = directory === undefined ? undefined : yield* Cache.open(directory)
    const database = yield* Effect.provideService(Database.connect(options), IsUrgent, true)
    const log = Context.get(database, SharedLog)
    if (cached !== undefined) yield* Cache.requireOf(log, cached)
    const witness = Witness.make(log, cached?.last ?? newHead.last)
    const instance: Instance = { options, witness, isFit: false }
    return {
      open: (parts) => Effect.provideContext(open(instance, parts), database),
      afterFailure: (error) => {
        const cause = causesOf(error).find((cause) => cause instanceof SharedLogRolledBack)
        if (cause !== undefined)
          return Effect.fail(new WritesLost({ cause, cache: Cache.filledIn(directory) }))
        if (!isPassing(error)) return Effect.fail(error)
        const event = TelemetryLive.log({ _tag: "SeatLost", reason: error.message })
        return Effect.provideService(event, IsUrgent, true)
      }
    } satisfies Place
  })

const open = Effect.fnUntraced(function* (
  instance: Instance,
  parts: Parts
): Effect.fn.Return<Opened, Error, Scope.Scope | SqlClient> {
  const { options, witness } = instance
  const { directory } = options
  const { health, kek, metrics } = parts
  const beginSealed = parts.beginSealed && KekSource.isGiven(options)
  let lead: SharedLead["Service"] | undefined
  const families = DatabaseMetrics.families(() => lead)
  yield* MetricFamily.register(families, {})
  health.standingBy(true)
  if (instance.isFit) yield* metrics
  const turn = yield* SeatSql.make(logOf(options))
  // After a fence, the seat is left to lapse. That slows a fight with a program that knows no seats.
  yield* Effect.addFinalizer((exit) =>
    Exit.isFailure(exit) && isPassing(Cause.squash(exit.cause))
      ? Effect.void
      : turn.leave({ last: witness.seen() })
  )
  const onFit = Effect.gen(function* () {
    if (!instance.isFit) yield* Standby.requireAddress(options.listen)
    instance.isFit = true
    yield* Cache.empty(directory)
    yield* Effect.andThen(metrics, parts.releaseLog)
  })
  yield* Effect.provideService(Standby.awaitSeat({ turn, witness, kek, onFit }), IsUrgent, true)
  health.standingBy(false)
  yield* TelemetryLive.log({ _tag: "SeatTaken" })
  let notice: Effect.Effect<Seat.Notice> = Effect.succeed({})
  const beats = yield* Effect.forkScoped(turn.keep(Effect.suspend(() => notice)))
  const ousted = Effect.andThen(Fiber.join(beats), Effect.fail(new SeatLost()))
  const layer = DatabaseNode.served({
    directory: directory && DatabaseCache.pathIn(directory),
    settings: withoutDefaultLimits(parts.settings),
    beginSealed
  }).pipe(
    Layer.provide([
      kek,
      Layer.succeed(SharedLog, witness.log),
      Node.ownEndpoint(parts.clientEndpoint)
    ])
  )
  const node = yield* Effect.raceFirst(Layer.build(layer), ousted)
  const { halted, phase } = Context.get(node, NodeStatus).read()
  if (halted === undefined) {
    instance.isFit = true
    notice = SeatNotice.of(node)
    lead = Context.get(node, SharedLead)
    if (phase !== 2 && beginSealed) yield* warnOfPlaintext
  }
  // An idle holder must notice too that commits hang, that it is fenced, or that the database went back.
  const confirm = Effect.ignore(Context.get(node, SharedLead).confirmed)
  const tasks = Layer.effectDiscard(Periodic.every("confirmation", Seat.beatMillis, confirm))
  return { node, ousted, tasks }
})

const warnOfPlaintext: Effect.Effect<void> = Effect.logWarning(
  "this instance has a KEK, but the log in the database is not encrypted. Run `sealog encryption enable`. If the log was encrypted before, its rows have been replaced: stop the service, and restore the database"
)

const memberFlags = {
  bootstrap: "bootstrap",
  bootstrapSecret: "bootstrap-secret",
  join: "join",
  peerListen: "peer-listen",
  peerAdvertise: "peer-advertise",
  rebuildState: "rebuild-state",
  forgetRollback: "forget-rollback"
} as const

function refuseMemberFlags(options: Options): Effect.Effect<void, DatabaseRefused> {
  const [, flag] =
    Object.entries(memberFlags).find(([name]) => options[name as keyof typeof memberFlags]) ?? []
  if (flag === undefined) return Effect.void
  const message = `--${flag} does not go with --database, because a log in a database has no other members. For a standby, start another instance with the same --database`
  return Effect.fail(new DatabaseRefused({ message }))
}

/** `serve` always passes both limits. A limit would turn off the compaction that follows the data's size. */
function withoutDefaultLimits(settings: NodeSettingsInput): NodeSettingsInput {
  const { compactionEntries, compactionTailEntries, ...others } = settings
  const { defaults } = NodeConfigLive
  const areDefaults =
    compactionEntries === defaults.compactionEntries &&
    compactionTailEntries === defaults.compactionTailEntries
  return areDefaults ? others : settings
}

class SeatLost extends Data.TaggedError("SeatLost") {
  override readonly message = "another process has taken the log's seat"
}

const causesOf = (error: unknown): ReadonlyArray<Error> =>
  error instanceof Error ? [error, ...causesOf(error.cause)] : []

/** A snapshot is trimmed under a new holder if the previous holder's last save arrives late. */
const passing = [SeatLost, SharedLogFenced, SharedLogTrimmed, SharedLogUnavailable]

/** Whether the process becomes a standby after this failure. */
const isPassing = (error: unknown): boolean =>
  causesOf(error).some((cause) => passing.some((kind) => cause instanceof kind))

/** The exit code asks a supervisor not to restart the process, which could then forget the loss. */
class WritesLost extends Data.TaggedError("SharedLogRolledBack")<{
  readonly cause: SharedLogRolledBack
  readonly cache: string | undefined
}> {
  override readonly [Runtime.errorExitCode] = Halt.exitCode
  override get message() {
    const { last, log, seen } = this.cause
    const { cache } = this
    const acceptance =
      cache === undefined
        ? "A new start accepts the loss"
        : `${cache} may hold the only copy of those writes. To accept the loss, move that folder away`
    return `the database has lost acknowledged writes of the log ${log}: entry ${seen.index} of term ${seen.term} is missing, and the log ends with entry ${last.index} of term ${last.term}. Stop every instance, check --database and --database-log, and bring back the complete database. ${acceptance}. See docs/operate/postgresql.md`
  }
}
