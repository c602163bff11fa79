/**
 * Scrubs a log in a database (SPEC §25). There is no file to copy. Instead, a new snapshot replaces every
 * applied entry, the old snapshot, and any leftover pieces.
 *
 * Proof: `test/layers/node/SharedProcedures.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import { compactAll } from "../../../services/replication/LogCompaction.ts"
import { isInDatabase, SharedLead } from "../../../services/replication/SharedLead.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"

const make = Effect.gen(function* () {
  const store = yield* RaftLogStore
  const lead = yield* SharedLead
  const context = yield* Effect.context<Effect.Services<typeof compactAll>>()
  const replaceRows = compactAll.pipe(
    Effect.provideContext(context),
    Effect.mapError((cause) =>
      cause._tag === "LogWriteFailure" ? cause : new LogWriteFailure({ operation: "scrub", cause })
    )
  )
  const compactsAnew = () => isInDatabase(lead)
  const writeAnew = Effect.suspend(() =>
    compactsAnew() ? Effect.andThen(replaceRows, store.writeAnew) : store.writeAnew
  )
  return RaftLogStore.of({ ...store, compactsAnew, writeAnew })
})

/** Wraps `RaftLogStore.writeAnew`, with which a scrub replaces the log. */
export const layer = Layer.effect(RaftLogStore, make)
