/**
 * Compacts a log in a database. A snapshot is saved in the database first, so that any other process can
 * start from that snapshot (SPEC §25).
 *
 * Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SharedLead } from "../../services/database-log/SharedLead.ts"
import { LogCompaction } from "../../services/engine/LogCompaction.ts"
import * as LogCompactionLive from "../engine/LogCompactionLive.ts"
import * as Snapshot from "./Snapshot.ts"

/**
 * Stops the engine as soon as this process is no longer the leader of the log. The loss of leadership is
 * reported through `LogCompaction.failed`, which the engine already watches.
 */
const withLeadFailure = Layer.effect(
  LogCompaction,
  Effect.gen(function* () {
    const compaction = yield* LogCompaction
    const { failed } = yield* SharedLead
    return LogCompaction.of({
      ...compaction,
      failed: Effect.raceFirst(compaction.failed, failed)
    })
  })
)

export const layer = (options: LogCompactionLive.Options) =>
  Layer.provide(
    withLeadFailure,
    Layer.unwrap(
      Effect.gen(function* () {
        const { keep } = yield* SharedLead
        const context = yield* Effect.context<Snapshot.Needs>()
        const before = keep(Snapshot.take(options.groupId)).pipe(
          Snapshot.failOnDamage,
          Effect.scoped,
          Effect.provideContext(context)
        )
        return LogCompactionLive.layer({ ...options, before })
      })
    )
  )
