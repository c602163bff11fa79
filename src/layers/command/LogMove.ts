/**
 * `sealog log move`: moves the log of a stopped single node into a database (SPEC §25).
 *
 * The move holds the log's seat, so an instance that starts meanwhile waits for the end of the move.
 * Proof: `test/e2e/DatabaseMove.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Result from "effect/Result"
import type { NodeName } from "../../domain/Ids.ts"
import * as LocalRecord from "../../domain/replication/log/LocalRecord.ts"
import { LogMoveRefused, SharedLogInUse } from "../../domain/replication/postgres/Errors.ts"
import { lifetimeMillis } from "../../domain/replication/postgres/Seat.ts"
import { movedFormat, NoNodeInDirectory } from "../../domain/storage/Errors.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { LogMove } from "../../services/replication/LogMove.ts"
import { SharedLog } from "../../services/replication/SharedLog.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { Replica } from "../../services/store/Replica.ts"
import { attempt } from "../base/runtime/SynchronousFailure.ts"
import * as MovableNode from "../node/MovableNode.ts"
import { groupId } from "../node/Node.ts"
import * as StoppedNode from "../node/StoppedNode.ts"
import * as BegunMove from "../replication/postgres/BegunMove.ts"
import * as LeaderLog from "../replication/postgres/LeaderLog.ts"
import * as SeatSql from "../replication/postgres/SeatSql.ts"
import * as Database from "./Database.ts"
import { type DatabaseFlags, logOf } from "./DatabaseFlags.ts"
import { DatabaseRefused } from "./Failure.ts"
import * as KekSource from "./KekSource.ts"

export interface Options extends DatabaseFlags, KekSource.KekFlags {
  readonly directory: string
  readonly nodeName: NodeName | undefined
}

/** `wasAlready` is true if an earlier run has finished this move. */
export const move: (options: Options) => Effect.Effect<{ readonly wasAlready: boolean }, Error> =
  Effect.fnUntraced(function* (options) {
    const { directory } = options
    const source = yield* Effect.provide(
      readSource(directory),
      StoppedNode.stores({ directory, mayBeMoved: true })
    )
    const database = yield* Database.connect(options)
    return yield* Effect.provideContext(moveFrom(source, options), database)
  }, Effect.scoped)

interface Source extends LocalRecord.LocalRecord {
  readonly isMoved: boolean
}

const readSource = Effect.fnUntraced(function* (directory: string) {
  const record = yield* attempt((yield* LocalStore).read)
  if (record?.admitted === undefined) return yield* new NoNodeInDirectory({ directory })
  return { ...record, isMoved: (yield* RaftLogStore).format() === movedFormat } satisfies Source
})

const moveFrom = Effect.fnUntraced(function* (source: Source, options: Options) {
  const { directory, nodeName = source.nodeName } = options
  const log = logOf(options)
  if (source.isMoved) {
    const records = yield* (yield* SharedLog).records
    const stored = records.get("local")
    const record = stored && Result.getOrUndefined(LocalRecord.decode(groupId, stored))
    if (record?.incarnation !== source.incarnation) {
      const message = `the log of ${directory} was moved before, but not to the log ${log} of this database; pass the same --database and --database-log again`
      return yield* new DatabaseRefused({ message })
    }
    if (!BegunMove.isUnfinished(records)) return { wasAlready: true }
  } else yield* LeaderLog.requireUnused
  const seat = yield* SeatSql.make(log)
  yield* Effect.addFinalizer(() => seat.leave({}))
  // A service that cannot open an unfinished log holds the seat only for a moment.
  yield* seat
    .take(({ mayClaim, notice }) =>
      notice?.level === undefined
        ? Effect.succeed(mayClaim ? {} : undefined)
        : Effect.fail(new SharedLogInUse({ log }))
    )
    .pipe(
      Effect.timeoutOrElse({
        duration: seatMillisMax,
        orElse: () => {
          const message = `another process is moving or opening the log ${log}; wait until it has ended, or choose another name`
          return Effect.fail(new DatabaseRefused({ message }))
        }
      })
    )
  yield* Effect.forkScoped(seat.keep(Effect.succeed({})))
  const node = MovableNode.layerKv({
    directory,
    nodeName,
    sealing: KekSource.isGiven(options) ? "required" : undefined,
    // A restored backup keeps its expired keys, so that `serve --no-expiry` can still rescue them.
    settings: { expiryKeysMax: 0 }
  })
  yield* Effect.gen(function* () {
    // A halted node, such as one with a wrong KEK, would only say that it is not the leader.
    const replica = yield* Replica
    if ((yield* NodeStatus.status).halted !== undefined) return yield* replica.stopped
    yield* (yield* LogMove).move
  }).pipe(
    Effect.provide(Layer.provide(node, yield* KekSource.layerOf(options))),
    Effect.provideService(References.MinimumLogLevel, "None"),
    Effect.catchDefect((defect) =>
      StoppedNode.hasOtherMembers(defect)
        ? Effect.fail(new LogMoveRefused({ reason: "notAlone" }))
        : Effect.die(defect)
    )
  )
  return { wasAlready: false }
})

/** The seat of a killed move lapses well within this time. */
const seatMillisMax = 2 * lifetimeMillis
