/**
 * A socket in a directory: whoever may write to it is let in, and the file system says who that is.
 *
 * A path of a socket has 107 bytes at most, so a longer one is reached by a handle of its directory. What
 * must never happen: a socket that others than the owner of the node can use. Proof:
 * `test/layers/socket/LocalSocket.test.ts`.
 */
import { chmodSync, closeSync, mkdirSync, openSync, renameSync, rmSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { ListenFailure } from "../../domain/api/Errors.ts"
import * as Dial from "./Dial.ts"

export const fileName = "SOCKET"
/** Less than the 107 that there may be: it is made at a longer one. */
const pathBytesMax = 100
const ownerOnly = 0o600

/** A path that is short enough, until the scope closes. */
const reached = (path: string): Effect.Effect<string, Error, Scope.Scope> =>
  Buffer.byteLength(path) <= pathBytesMax
    ? Effect.succeed(path)
    : Effect.map(
        Effect.acquireRelease(
          attempt(() => openSync(dirname(path), "r")),
          (handle) => Effect.sync(() => closeSync(handle))
        ),
        (handle) => join(`/proc/self/fd/${handle}`, basename(path))
      )

const attempt = <A>(work: () => A): Effect.Effect<A, Error> =>
  Effect.try({ try: work, catch: (cause) => cause as Error })

/**
 * In a directory that this process has locked: what a killed one has left there is removed. It is made
 * where nobody else comes, and shown when only its owner can use it.
 */
export const listening = Effect.fnUntraced(function* <A, R>(
  path: string,
  listen: (path: string) => Effect.Effect<A, ListenFailure, R>
) {
  const failed = ({ message: cause }: Error) => new ListenFailure({ listen: path, cause })
  const done = (work: () => void) => Effect.mapError(attempt(work), failed)
  const short = yield* Effect.mapError(reached(path), failed)
  const making = `${short}.new`
  const hidden = join(making, "S")
  const remove = (one: string) => rmSync(one, { force: true, recursive: true })
  yield* done(() => {
    for (const left of [short, making]) remove(left)
    mkdirSync(making, { mode: 0o700 })
  })
  yield* Effect.addFinalizer(() => Effect.ignore(attempt(() => remove(short))))
  const server = yield* listen(hidden)
  yield* done(() => {
    chmodSync(hidden, ownerOnly)
    renameSync(hidden, short)
    remove(making)
  })
  return server
})

export const dialled = (path: string): Dial.Connect =>
  Effect.flatMap(reached(path), (short) => Dial.inClear({ path: short }))
