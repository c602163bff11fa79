/**
 * Binds the operator's socket again after it has vanished, because it may be the only way in (SPEC §17).
 *
 * The new socket never replaces a file, and never keeps moved files from being put back. Where its usual path
 * would do either, it goes into a private temporary directory. Proof: `test/e2e/RestartCheck.test.ts`.
 */
import { access, mkdir, mkdtemp, rmdir } from "node:fs/promises"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { ListenFailure } from "../../../domain/server/api/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { OpenFiles } from "../../../services/storage/OpenFiles.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as LocalSocket from "../../base/socket/LocalSocket.ts"

/** A socket that has lost its name stays open, because it may be sending the snapshot. */
const socketsMax = 8

/** Listens at a path, and serves the connections until the scope closes. */
type Listen<R> = (path: string) => Effect.Effect<unknown, ListenFailure, R | Scope.Scope>

interface Binding {
  readonly path: string
  readonly identity: string | undefined
  readonly scope: Scope.Closeable
}

/** Run this once the first socket is at `path`. Returns a function that starts the watch. */
export const make = Effect.fnUntraced(function* (path: string) {
  const files = yield* OpenFiles
  const { report } = yield* Telemetry
  const directory = dirname(path)
  const firstSocket = yield* LocalSocket.identityOf(path)
  const firstDirectory = yield* LocalSocket.identityOf(directory)
  const bindings: Array<Binding> = []
  let hasWarned = false

  /** Returns where a new socket belongs, or `undefined` if `path` leads to this node. */
  const placeOfNext = Effect.gen(function* () {
    const current = yield* LocalSocket.identityOf(path)
    const isOwn = current === firstSocket || bindings.some(({ identity }) => identity === current)
    if (current !== undefined && isOwn) return undefined
    const detached = yield* files.check
    // In the node's own directory, another identity only means that the inode numbers have changed.
    if (current !== undefined) return detached && "elsewhere"
    if (detached === undefined || detached.isLogDeleted) return "usual"
    // A new directory would swallow the old one when that is moved back, and a socket keeps a mount busy.
    return (yield* LocalSocket.identityOf(directory)) === firstDirectory ? "usual" : "elsewhere"
  })
  const hasSocketElsewhere = Effect.suspend(() => {
    const other = bindings.findLast((binding) => binding.path !== path)
    return other ? Effect.isSuccess(attempt(() => access(other.path))) : Effect.succeed(false)
  })
  const usualPath = Effect.as(Effect.ignore(attempt(() => mkdir(directory, { mode: 0o700 }))), path)

  return Effect.fnUntraced(function* <R>(listen: Listen<R>) {
    const parent = yield* Scope.fork(yield* Effect.scope)
    const bind = Effect.fnUntraced(function* (prepare: typeof temporaryPath) {
      const scope = yield* Scope.fork(parent)
      const target = yield* prepare.pipe(
        Effect.tap((free) => LocalSocket.listening(free, listen, { mayReplace: false })),
        Scope.provide(scope),
        Effect.onError(() => Scope.close(scope, Exit.void))
      )
      bindings.push({ path: target, identity: yield* LocalSocket.identityOf(target), scope })
      hasWarned = false
      report({ _tag: "LocalSocketRebound", path: target })
      if (bindings.length > socketsMax) yield* Scope.close(bindings.shift()!.scope, Exit.void)
    })
    const check = Effect.gen(function* () {
      const place = yield* placeOfNext
      if (place === undefined) return
      if (place === "usual" && (yield* Effect.isSuccess(bind(usualPath)))) return
      if (!(yield* hasSocketElsewhere)) yield* bind(temporaryPath)
    })
    const warn = ({ message: cause }: Error) =>
      Effect.sync(() => {
        if (!hasWarned) report({ _tag: "LocalSocketMissing", cause })
        hasWarned = true
      })
    yield* Periodic.watch("restart check", Effect.catch(check, warn))
  })
})

const attempt = <A>(work: () => Promise<A>): Effect.Effect<A, Error> =>
  Effect.tryPromise({ try: work, catch: (cause) => cause as Error })

const temporaryPath: Effect.Effect<string, Error, Scope.Scope> = Effect.map(
  Effect.acquireRelease(
    attempt(() => mkdtemp(join(tmpdir(), "sealog-"))),
    (folder) => Effect.ignore(attempt(() => rmdir(folder)))
  ),
  (folder) => join(folder, LocalSocket.fileName)
)
