/**
 * Enforces the option `sealing` of a log in a database (SPEC §25).
 *
 * If the option is set, a node that would write plaintext to the database fails to start.
 * Proof: `test/layers/node/SharedSealing.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as FileHistory from "../../../domain/encryption/audit/FileHistory.ts"
import * as NameSealing from "../../../domain/encryption/names/NameSealing.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { Members } from "../../../domain/membership/members/Members.ts"
import { SharedLogNotSealed } from "../../../domain/replication/postgres/Errors.ts"
import { SettingRefused } from "../../../domain/SettingRefused.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { compactAll } from "../../../services/replication/LogCompaction.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { type Mode, SharedSealing } from "../../../services/replication/SharedSealing.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"

/**
 * Returns true if only setup entries precede the cutover, so the log cannot contain plaintext user data.
 *
 * Setup takes four entries: they add the voter, create the keys, turn on value encryption and mark the
 * cutover. With `isSealedFromStart`, setup also takes one entry for each increase of the cluster level. Other
 * clusters may have raised their level after the cutover, so only four entries count as their setup.
 */
const isOnlyFounding = (cutover: LogIndex, { isSealedFromStart, level }: Members): boolean =>
  cutover <= 4 + (isSealedFromStart ? level - Level.first : 0)

const make = Effect.fnUntraced(function* (mode: Mode | undefined) {
  if (mode !== undefined && mode !== "required" && mode !== "convert") {
    const expected = '"required" or "convert"'
    return yield* new SettingRefused({ setting: "sealing", reason: "invalid", expected })
  }
  if (mode !== undefined && !(yield* Keystore).hasKek) {
    return yield* new SharedLogNotSealed({ reason: "noKek" })
  }
  return SharedSealing.of({
    mode,
    accepted: Latch.makeUnsafe(mode === undefined),
    stored: { hasSealedSnapshot: false, firstIndex: 0 }
  })
})

/**
 * Validates the option `sealing` before the log is opened. Opening the log stops the process that currently
 * leads it, so a misconfigured process must fail before that step.
 */
export const layer = (mode: Mode | undefined) => Layer.effect(SharedSealing, make(mode))

/**
 * Rejects or converts a log that has plaintext. Runs after the log is replayed, and before the node is used.
 */
export const guard = Layer.effectDiscard(
  Effect.gen(function* () {
    const { accepted, mode, stored } = yield* SharedSealing
    if (mode === undefined) return
    const engine = yield* RaftEngine
    // If the replay halted, for example on a wrong KEK, report that error instead of a missing cutover.
    if (engine.halted() !== undefined) return yield* engine.stopped
    const cutover = (yield* Sidecar).state().raftEnvelopeCutoverIndex
    if (cutover === 0) {
      return yield* new SharedLogNotSealed({ reason: "notCutOver" })
    }
    const { members } = yield* AppliedState
    const hasPlaintext = stored.firstIndex <= cutover && !isOnlyFounding(cutover, members)
    if (mode === "required" && hasPlaintext) {
      return yield* new SharedLogNotSealed({ reason: "plaintextEntries" })
    }
    accepted.openUnsafe()
    // Compact even if no plaintext was found: an interrupted conversion can leave pieces of the old snapshot.
    if (mode === "convert") yield* compactAll
  })
)

/** The option `sealing` protects the database. Warns if the node's directory may hold plaintext even so. */
export const warnOfDirectory = Effect.fnUntraced(function* (directory: string) {
  const { members, resealing } = yield* AppliedState
  const store = yield* StateStore
  // The state file seals its names only once it is written.
  yield* store.flush
  const reason = FileHistory.whyStateMayKeep({
    isSealedFromStart: members.isSealedFromStart,
    mayKeepNames: NameSealing.mayKeepNames(members.level, store.names()),
    clearCount: 0,
    storageEnvelopeIndex: (yield* Sidecar).state().storageEnvelopeIndex,
    writtenAnew: store.writtenAnew(),
    cleanSince: resealing?.clearUntil || undefined
  })
  if (reason === undefined && members.level >= Level.sealedNames) return
  yield* Effect.logWarning(
    `the directory ${directory} may hold names or values in plaintext, because the encryption of this log or directory is unfinished. Run NodeProcedures.encryptEverything() on this node`
  )
})
