/**
 * Runs the calls of the file system and of LMDB, which report a failure by throwing.
 *
 * Proof: `test/layers/storage/Permissions.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"

/** Returns `undefined` if `read` throws. */
export const orUndefined = <A>(read: () => A): A | undefined =>
  Result.getOrUndefined(Result.try(read))

/** Fails with whatever `work` throws. */
export const sync = <A>(work: () => A): Effect.Effect<A, unknown> =>
  Effect.try({ try: work, catch: (cause) => cause })

export const promise = <A>(work: () => Promise<A>): Effect.Effect<A, unknown> =>
  Effect.tryPromise({ try: work, catch: (cause) => cause })

/** Reports whatever `work` throws as a failure of that operation in the data directory. */
export const inDirectory = <A>(directory: string, operation: string, work: () => A) =>
  Effect.mapError(sync(work), (cause) => new DataDirectoryFailure({ directory, operation, cause }))

/** Like {@link inDirectory}. It is uninterruptible, so that no write outlives the directory's lock. */
export const writeInDirectory = <A>(directory: string, operation: string, work: () => Promise<A>) =>
  Effect.mapError(
    Effect.uninterruptible(promise(work)),
    (cause) => new DataDirectoryFailure({ directory, operation, cause })
  )
