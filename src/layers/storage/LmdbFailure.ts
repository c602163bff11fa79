/**
 * Handles the ways in which lmdb-js reports a failed commit.
 *
 * Every rejection must be handled. An unhandled rejection would end the process before the node can report
 * what failed. Proof: `test/layers/storage/LmdbFailure.test.ts` (a disk that refuses writes), and
 * `test/e2e/SyncFailure.test.ts` (a disk that fails a sync).
 */
import type { Database, RootDatabase } from "lmdb"

/**
 * Returns the underlying cause of a failed write. lmdb-js rejects every write of a failed commit with a
 * generic error. Its `commitError` is a promise that rejects with LMDB's own error at about the same time.
 */
export async function causeOf(error: unknown): Promise<unknown> {
  if (!(error instanceof Error && "commitError" in error)) return error
  const lmdbError = Promise.resolve(error.commitError).then(
    () => error,
    (cause: unknown) => cause
  )
  const fallback = new Promise<unknown>((resolve) => setImmediate(resolve, error))
  return Promise.race([lmdbError, fallback])
}

/**
 * Handles a hidden rejection; call it after issuing the writes of a turn. At the end of the turn, lmdb-js may
 * create one more promise for the commit. No write returns it, and only `committed` exposes it.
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

/** Statuses 0 to 2 mean flushed, committed and "run the transaction's callbacks". Others are error codes. */
const statusMax = 2

/**
 * Stops lmdb-js from printing a failed commit's error and stack just before it rejects with the same error.
 * The node reports the error once, in one sentence. This depends on lmdb-js internals. If they change, the
 * only consequence is that the error is printed twice.
 */
export function sayOnce(root: RootDatabase<Uint8Array, Uint8Array>): void {
  const { env } = root as unknown as { readonly env?: Partial<NativeEnvironment> }
  if (env?.startWriting === undefined) return
  const inner = env.startWriting.bind(env)
  const startWriting: NativeEnvironment["startWriting"] = (address, callback) =>
    inner(address, (status) =>
      status <= statusMax ? callback(status) : withoutConsole(() => callback(status))
    )
  // The method of the prototype is read-only, so it is shadowed.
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
