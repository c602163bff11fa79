/**
 * Says whether the paths in the data directory still lead to the open log and state (SPEC §17). If they do
 * not, the open files may be the last copy, and nothing may replace or close them.
 *
 * Proof: `test/layers/replication/integrity/RestartCheck.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as CacheAdvice from "../../domain/CacheAdvice.ts"

/** An open file that a start would not find. */
export interface Detached {
  /** Names the file, and what became of it. */
  readonly detail: string
  /** True if the log has no name left, so that it cannot be put back. */
  readonly isLogDeleted: boolean
}

export interface OpenFiles {
  /** Records that the environment has just switched to the file at `path`. */
  readonly follow: (environment: "log" | "state", path: string) => void
  /** Looks at the disk now, off the main thread. */
  readonly check: Effect.Effect<Detached | undefined>
}

/** For a node in memory, and for a tool. */
export const noFiles: OpenFiles = { follow: () => {}, check: Effect.undefined }

export const OpenFiles: Context.Reference<OpenFiles> = Context.Reference("sealog/OpenFiles", {
  defaultValue: () => noFiles
})

const advice: string = CacheAdvice.repairOr("run `sealog status` before you stop the node")

/** Fails with the result of `refusal` if a file is detached. */
export const requireAttached = <E>(
  { check }: OpenFiles,
  refusal: (detail: string) => E
): Effect.Effect<void, E> =>
  Effect.flatMap(check, (detached) =>
    detached === undefined ? Effect.void : Effect.fail(refusal(`${detached.detail}; ${advice}`))
  )
