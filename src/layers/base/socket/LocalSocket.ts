/**
 * A Unix socket in a directory. File permissions ensure that only the user that owns the node can ever
 * connect.
 *
 * A socket path is limited to 107 bytes, so a longer path is reached through `/proc/self/fd`. Without
 * `/proc`, it is reached through a temporary link.
 * Proof: `test/layers/base/socket/LocalSocket.test.ts`.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmdirSync,
  rmSync,
  symlinkSync,
  unlinkSync
} from "node:fs"
import { stat } from "node:fs/promises"
import { basename, dirname, join, resolve } from "node:path"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { ListenFailure } from "../../../domain/server/api/Errors.ts"
import * as Dial from "./Dial.ts"

export const fileName = "SOCKET"
/**
 * A path longer than this is shortened. Linux allows 107 bytes in a socket path. The remaining 7 bytes leave
 * room for a temporary suffix.
 */
const pathBytesMax = 100
/** The limit on a system without `/proc`. macOS allows 4 bytes less than Linux. */
const otherPathBytesMax = 96
const ownerOnly = 0o600

/**
 * Returns an equivalent path that is short enough for a socket. The returned path is valid until the scope
 * closes.
 */
const shortPathOf = (path: string): Effect.Effect<string, Error, Scope.Scope> =>
  Effect.gen(function* () {
    const hasProc = existsSync("/proc/self/fd")
    if (Buffer.byteLength(path) <= (hasProc ? pathBytesMax : otherPathBytesMax)) return path
    const directory = yield* hasProc ? descriptorOf(dirname(path)) : linkTo(dirname(path))
    return join(directory, basename(path))
  })

const descriptorOf = (directory: string): Effect.Effect<string, Error, Scope.Scope> =>
  Effect.map(
    Effect.acquireRelease(
      attempt(() => openSync(directory, "r")),
      (handle) => Effect.sync(() => closeSync(handle))
    ),
    (handle) => `/proc/self/fd/${handle}`
  )

/** The link is in a private folder, so other users cannot redirect it. `TMPDIR` could itself be too long. */
const linkTo = (directory: string): Effect.Effect<string, Error, Scope.Scope> =>
  Effect.gen(function* () {
    const folder = yield* Effect.acquireRelease(
      attempt(() => mkdtempSync("/tmp/sealog-")),
      (path) => Effect.ignore(attempt(() => rmdirSync(path)))
    )
    const link = join(folder, "d")
    yield* Effect.acquireRelease(
      attempt(() => symlinkSync(resolve(directory), link)),
      () => Effect.ignore(attempt(() => unlinkSync(link)))
    )
    return link
  })

const attempt = <A>(work: () => A): Effect.Effect<A, Error> =>
  Effect.try({ try: work, catch: (cause) => cause as Error })

/**
 * Listens at `path`. With `mayReplace`, the process must hold the lock on the directory, because this
 * function removes any socket that a killed process left behind. The socket is created in a private
 * directory, and moved to `path` only after its permissions are set, so other users can never connect.
 */
export const listening = Effect.fnUntraced(function* <A, R>(
  path: string,
  listen: (path: string) => Effect.Effect<A, ListenFailure, R>,
  { mayReplace }: { readonly mayReplace: boolean } = { mayReplace: true }
) {
  const toFailure = ({ message: cause }: Error) => new ListenFailure({ listen: path, cause })
  const run = (work: () => void) => Effect.mapError(attempt(work), toFailure)
  const shortPath = yield* Effect.mapError(shortPathOf(path), toFailure)
  const privateDirectory = `${shortPath}.new`
  const privatePath = join(privateDirectory, "S")
  const remove = (target: string) => rmSync(target, { force: true, recursive: true })
  const makePrivateDirectory = run(() => {
    if (mayReplace) {
      rmSync(shortPath, { force: true })
      remove(privateDirectory)
    }
    mkdirSync(privateDirectory, { mode: 0o700 })
  })
  const publish = run(() => {
    chmodSync(privatePath, ownerOnly)
    if (mayReplace) renameSync(privatePath, shortPath)
    else linkSync(privatePath, shortPath)
  })
  // The path may lead to another node's socket by the time this one closes.
  const removeOwn = (own: string | undefined) =>
    Effect.flatMap(identityOf(shortPath), (current) =>
      current === own ? Effect.ignore(run(() => remove(shortPath))) : Effect.void
    )
  const published = Effect.acquireRelease(Effect.andThen(publish, identityOf(shortPath)), removeOwn)
  return yield* Effect.acquireUseRelease(
    makePrivateDirectory,
    () => Effect.tap(listen(privatePath), published),
    () => Effect.ignore(run(() => remove(privateDirectory)))
  )
})

/** Returns the device and inode at `path`, or `undefined` if the path leads nowhere. */
export const identityOf = (path: string): Effect.Effect<string | undefined> =>
  Effect.promise(() =>
    stat(path, { bigint: true }).then(
      ({ dev, ino }) => `${dev}:${ino}`,
      () => undefined
    )
  )

export const dialled = (path: string): Dial.Connect =>
  Effect.flatMap(shortPathOf(path), (shortPath) => Dial.withoutTls({ path: shortPath }))
