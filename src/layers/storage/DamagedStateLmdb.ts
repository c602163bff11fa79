/**
 * Opens a state file that may be damaged, and sets a state file aside (SPEC §26).
 *
 * Proof: `test/layers/storage/CrashProbe.test.ts`, `test/e2e/Rebuild.test.ts`.
 */

import { existsSync } from "node:fs"
import { copyFile, link } from "node:fs/promises"
import { dirname, join } from "node:path"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { StateGeneration } from "../../domain/Ids.ts"
import * as StateDamage from "../../domain/replication/integrity/StateDamage.ts"
import * as Note from "../../domain/replication/log/Note.ts"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { RebuildPolicy } from "../../services/replication/RebuildPolicy.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import type { StateCondition } from "../../services/storage/StateCondition.ts"
import * as CrashProbe from "./CrashProbe.ts"
import * as LmdbEnvironment from "./LmdbEnvironment.ts"
import * as LmdbFile from "./LmdbFile.ts"
import * as OwnerOnly from "./OwnerOnly.ts"
import * as StateEnvironmentLmdb from "./StateEnvironmentLmdb.ts"
import * as Underway from "./Underway.ts"

export type Damage = DataDirectoryFailure | RecordCorrupted

/** The name in `state` of the directory that is set aside. */
export const asideName = "damaged"

/** `open` opens the file unless it would crash LMDB, and returns damage as a value. */
export const guard = Effect.fnUntraced(function* (directory: string, generation: StateGeneration) {
  const { isForced } = yield* RebuildPolicy
  const local = Option.getOrThrow(yield* Effect.serviceOption(LocalStore))
  const path = StateEnvironmentLmdb.pathOf(directory, generation)
  const logPath = LmdbEnvironment.pathOf({ directory, environment: "log" })
  const verdict = yield* Effect.provideService(
    CrashProbe.guard({ path, logPath, isForced }),
    LocalStore,
    local
  )
  const { refusal } = verdict
  const notOpened = (environment: "log" | "state", cause: Error) =>
    new DataDirectoryFailure({ directory, operation: `open ${environment}`, cause })
  const refused = refusal && notOpened(refusal.environment, refusal.cause)
  if (refused && refusal.environment === "log") return yield* refused
  const damaged = (reason: string) =>
    notOpened("state", LmdbFile.damaged(LmdbFile.dataFileOf(path), reason))
  // Otherwise the opening would create an empty state, and a rebuild would fill it.
  const isUnmounted =
    !isForced &&
    !StateEnvironmentLmdb.isThere(directory) &&
    (yield* RaftLogStore).snapshotPointer().index > 0 &&
    Result.getOrUndefined(Result.try(() => local.readNote(Note.peers))) !== undefined
  if (isUnmounted) {
    const cause = new Error(
      `${path} is missing. Mount its disk; if the state is lost, start the node once with --rebuild-state`
    )
    return yield* notOpened("state", cause)
  }
  const open = <A, E>(opening: Effect.Effect<A, E>): Effect.Effect<Result.Result<A, Damage>, E> => {
    if (refused !== undefined) return Effect.succeed(Result.fail(refused))
    return Effect.catchCause(Effect.map(opening, Result.succeed), (cause) => {
      const error = Cause.squash(cause)
      // An empty `state` may be an unmounted volume. Another generation may be newer than the log.
      const isOwnState = existsSync(path) || (isForced && !StateEnvironmentLmdb.isThere(directory))
      if (!isOwnState || !StateDamage.isDamageIn(error)) return Effect.failCause(cause)
      const isTyped = error instanceof DataDirectoryFailure || error instanceof RecordCorrupted
      return Effect.succeed(Result.fail(isTyped ? error : damaged(String(error))))
    })
  }
  return { open, walkRisk: verdict.walkRisk }
})

/** Remembers a running scan on disk, so that the next start knows whether the process died in one. */
export function scansOf(
  directory: string,
  generation: () => StateGeneration,
  riskAtStart: CrashProbe.Verdict["walkRisk"]
): Pick<StateCondition["Service"], "scanning" | "walkRisk"> {
  let risk = riskAtStart
  return {
    walkRisk: () => risk,
    scanning: (scan) =>
      Effect.suspend(() => {
        const path = StateEnvironmentLmdb.pathOf(directory, generation())
        Underway.begin(path, "scan")
        return Effect.onExit(scan, (exit) =>
          Effect.sync(() => {
            if (exit._tag === "Success") risk = undefined
            if (risk === undefined) Underway.end(path, "scan")
          })
        )
      })
  }
}

/** Says on disk whether a generation is still being staged, for a recovery that has lost the log. */
export const noteStaging = (
  directory: string,
  generation: StateGeneration,
  step: "begin" | "end"
): Effect.Effect<void> =>
  Effect.promise(() => {
    const path = StateEnvironmentLmdb.pathOf(directory, generation)
    if (step === "begin") Underway.begin(path, "staging")
    else Underway.end(path, "staging")
    return LmdbFile.sync(path).catch(() => {})
  })

/** Gives the file a second name, so that it stays in place until the log points to another generation. */
export const setAside = (
  directory: string,
  generation: StateGeneration
): Effect.Effect<void, DataDirectoryFailure> =>
  Effect.tryPromise({
    try: async () => {
      const aside = join(directory, "state", asideName)
      const from = LmdbFile.dataFileOf(StateEnvironmentLmdb.pathOf(directory, generation))
      const to = LmdbFile.dataFileOf(aside)
      if (!existsSync(aside)) OwnerOnly.makeDirectory(aside)
      // Some file systems have no hard links.
      await link(from, to).catch(() => copyFile(from, to))
      for (const path of [to, aside, dirname(aside)]) await LmdbFile.sync(path)
    },
    catch: (cause) =>
      new DataDirectoryFailure({ directory, operation: "set the state aside", cause })
  }).pipe((keep) => Effect.andThen(removeAside(directory), keep), Effect.uninterruptible)

export const removeAside = (directory: string): Effect.Effect<void, DataDirectoryFailure> =>
  StateEnvironmentLmdb.removeNamed(directory, asideName)
