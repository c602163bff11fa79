/**
 * A file that did not exist before, for its owner only: what is written is plaintext that a node may have
 * sealed.
 *
 * What must never happen: a file of somebody else overwritten, or one left that is not whole. Proof:
 * `test/layers/operations/KvTransfer.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import type { PlatformError } from "effect/PlatformError"

type Write = (bytes: Uint8Array) => Effect.Effect<void, PlatformError>

const ownerOnly = 0o600

/** Durable when it returns; removed if it fails. */
export const write = Effect.fnUntraced(function* <A, E, R>(
  path: string,
  body: (write: Write) => Effect.Effect<A, E, R>
) {
  const fileSystem = yield* FileSystem.FileSystem
  const written = Effect.gen(function* () {
    const file = yield* fileSystem.open(path, { flag: "wx", mode: ownerOnly })
    return yield* body((bytes) => file.writeAll(bytes)).pipe(
      Effect.tap(() => file.sync),
      Effect.onError(() => Effect.ignore(fileSystem.remove(path)))
    )
  })
  return yield* Effect.scoped(written)
})
