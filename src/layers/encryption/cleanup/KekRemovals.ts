/**
 * Remembers the last removal of a KEK. Older files can hold data keys that the KEK decrypts (SPEC §18).
 *
 * The stored note has the slots from before a removal, so a crash during the removal does not hide it.
 * Proof: `test/layers/procedures/Compact.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as SlotsNote from "../../../domain/encryption/SlotsNote.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { SharedLead } from "../../../services/replication/SharedLead.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

const name = "note/slots"

/** Builds a function that returns the index of that removal, or 0. */
export const make: Effect.Effect<
  () => LogIndex,
  never,
  AppliedState | LocalStore | RaftEngine | Scope.Scope | Sidecar
> = Effect.gen(function* () {
  // Sealog cannot replace the files of a database.
  if (Option.isSome(yield* Effect.serviceOption(SharedLead))) return () => Position.noIndex
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const local = yield* LocalStore
  const sidecar = yield* Sidecar
  const body = Result.getOrUndefined(Result.try(() => local.readNote(name)))
  let storedNote = body && Result.getOrUndefined(SlotsNote.decode(body))
  let note = SlotsNote.updated(storedNote, sidecar.state())
  const step = Effect.suspend(() => {
    note = SlotsNote.updated(note, sidecar.state())
    if (note === undefined || note.index === 0 || note === storedNote) {
      return engine.appliedBeyond(applied.position.index, "membersOrSidecar")
    }
    storedNote = note
    // After a failed write the log refuses all writes, so the engine reports the failure.
    return Effect.ignore(local.writeNote(name, SlotsNote.encode(note)))
  })
  yield* Periodic.forever("KEK removals", step)
  return () => SlotsNote.updated(note, sidecar.state())?.removedIndex ?? Position.noIndex
})
