/**
 * Writes a new file that only its owner can read, because the content may be plaintext.
 *
 * An existing file is never overwritten, and a write that fails or is interrupted leaves no file.
 * Proof: `test/layers/procedures/NewFile.test.ts`, `test/e2e/DurableFiles.test.ts`.
 */

import { dirname } from "node:path"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import type { PlatformError } from "effect/PlatformError"
import * as ErrorCode from "../../domain/ErrorCode.ts"

export type Write = (bytes: Uint8Array) => Effect.Effect<void, PlatformError>

const ownerOnly = 0o600

/** The error codes that mean that the file system cannot sync directories. */
const unsupportedCodes: ReadonlyArray<unknown> = ["EINVAL", "ENOTSUP", "ENOSYS", "EPERM"]

const isUnsupported = ({ reason: { cause } }: PlatformError): boolean =>
  unsupportedCodes.includes(ErrorCode.of(cause))

/**
 * Creates the file, and lets `body` write its content. On success, the file and its directory are synced to
 * disk. On failure or interruption, the file is removed.
 */
export const write = Effect.fnUntraced(function* <A, E, R>(
  path: string,
  body: (write: Write) => Effect.Effect<A, E, R>
) {
  const fileSystem = yield* FileSystem.FileSystem
  // Skip the directory sync if the directory cannot be opened (it may be write-only), or does not support
  // syncing. The file itself is already on disk.
  const syncDirectory = Effect.matchEffect(fileSystem.open(dirname(path)), {
    onFailure: () => Effect.void,
    onSuccess: (directory) => Effect.catchIf(directory.sync, isUnsupported, () => Effect.void)
  })
  const writeFile = Effect.acquireUseRelease(
    fileSystem.open(path, { flag: "wx", mode: ownerOnly }),
    (file) =>
      body((bytes) => file.writeAll(bytes)).pipe(
        Effect.tap(() => Effect.andThen(file.sync, syncDirectory))
      ),
    (_, exit) => (exit._tag === "Success" ? Effect.void : Effect.ignore(fileSystem.remove(path)))
  )
  return yield* Effect.scoped(writeFile)
})
