/**
 * Handles the ways in which lmdb-js reports a failed commit.
 *
 * Every rejection must be handled. An unhandled rejection would end the process before the node can report
 * what failed. Proof: `test/layers/storage/LmdbFailure.test.ts` (a disk that refuses writes), and
 * `test/e2e/SyncFailure.test.ts` (a disk that fails a sync).
 */
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import type { Database, RootDatabase } from "lmdb"

/**
 * Returns the underlying cause of a failed write. lmdb-js rejects every write of a failed commit with a
 * generic error. That error's `commitError` promise rejects with LMDB's own error at about the same time.
 */
export async function causeOf(error: unknown): Promise<unknown> {
  if (!Predicate.hasProperty(error, "commitError")) return error
  const lmdbError = Promise.resolve(error.commitError).then(
    () => error,
    (cause: unknown) => cause
  )
  const fallback = new Promise<unknown>((resolve) => setImmediate(resolve, error))
  return Promise.race([lmdbError, fallback])
}

/** Issues the writes of one commit, and waits for them. Fails with the underlying cause. */
export const awaitCommit = (issue: () => Promise<unknown>): Effect.Effect<void, unknown> =>
  Effect.callback((resume) => {
    const onError = (error: unknown) => causeOf(error).then((cause) => resume(Effect.fail(cause)))
    try {
      issue().then(() => resume(Effect.void), onError)
    } catch (error) {
      onError(error)
    }
  })

/**
 * Prevents an unhandled rejection if the current commit fails. Call this after issuing a batch of writes.
 * lmdb-js can create an extra promise for the commit at the end of the event loop's turn. No write returns
 * that promise, so this function attaches a handler to it through `table.committed`.
 */
export function observeLater(table: Database<Uint8Array, Uint8Array>): void {
  setImmediate(() => {
    void table.committed.then(ignore, ignore)
  })
}

/** The part of the native environment inside lmdb-js that this module uses. */
interface NativeEnvironment {
  readonly startWriting: (address: number, callback: (status: number) => unknown) => unknown
}

/**
 * The highest lmdb-js write status that is not an error. Status 0 means "flushed", 1 means "committed", and 2
 * means "run the transaction's callbacks".
 */
const statusMax = 2

/**
 * Stops lmdb-js from printing the error and stack of a failed commit, because the node reports that error
 * itself. This depends on lmdb-js internals. If the internals change, the error is merely printed twice.
 */
export function sayOnce(root: RootDatabase<Uint8Array, Uint8Array>): void {
  const { env } = root as unknown as { readonly env?: Partial<NativeEnvironment> }
  if (env?.startWriting === undefined) return
  const inner = env.startWriting.bind(env)
  const startWriting: NativeEnvironment["startWriting"] = (address, callback) =>
    inner(address, (status) =>
      status <= statusMax ? callback(status) : withoutConsole(() => callback(status))
    )
  // The inherited `startWriting` is read-only, so define an own property instead of assigning to it.
  Reflect.defineProperty(env, "startWriting", { value: startWriting })
}

/** Silences `console.error` for the duration of one synchronous call. */
function withoutConsole<A>(body: () => A): A {
  const { error } = console
  console.error = ignore
  try {
    return body()
  } finally {
    console.error = error
  }
}

const ignore = () => {}
