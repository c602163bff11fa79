/**
 * What a command reads: a file, a pipe in the place of one (`/dev/stdin`, `<(…)`), or stdin.
 *
 * Proof: `test/e2e/KvTransfer.test.ts`, `test/e2e/KvBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import type { PlatformError } from "effect/PlatformError"
import * as Stdio from "effect/Stdio"
import * as Stream from "effect/Stream"
import * as ProgressMeter from "./ProgressMeter.ts"

export interface Input {
  /** For people. */
  readonly name: string
  readonly bytes: Stream.Stream<Uint8Array, PlatformError>
  /** May it be read twice? A pipe is empty the second time. */
  readonly isRepeatable: boolean
}

/** Whoever waits at a terminal sees how far it is read. */
const watched = <E>(bytes: Stream.Stream<Uint8Array, E>, total?: number) =>
  Stream.unwrap(
    Effect.map(ProgressMeter.count({ unit: "bytes", total }), ({ add }) =>
      Stream.tap(bytes, ({ length }) => Effect.sync(() => add(length)))
    )
  )

/** Not opened by its path: what a program gave us as stdin may be a socket. */
const stdinPaths = ["-", "/dev/stdin"]

/** A dash, or no path, is stdin. */
export const open: (
  path: string | undefined
) => Effect.Effect<Input, PlatformError, FileSystem.FileSystem | Stdio.Stdio> = Effect.fnUntraced(
  function* (path: string | undefined) {
    const { stdin } = yield* Stdio.Stdio
    if (path === undefined || stdinPaths.includes(path)) {
      return { name: "stdin", bytes: watched(stdin), isRepeatable: false }
    }
    const fileSystem = yield* FileSystem.FileSystem
    const { size, type } = yield* fileSystem.stat(path)
    const isRepeatable = type === "File"
    const total = isRepeatable ? Number(size) : undefined
    return { name: path, bytes: watched(fileSystem.stream(path), total), isRepeatable }
  }
)

/** All of it; fails as soon as there is more than it may have. */
export const readAll = <E>(
  { bytes }: Input,
  bound: { readonly bytesMax: number; readonly tooLarge: () => E }
): Effect.Effect<Buffer, PlatformError | E> =>
  Effect.suspend(() => {
    const pieces: Array<Uint8Array> = []
    let count = 0
    const add = (piece: Uint8Array) =>
      Effect.suspend(() => {
        count += piece.length
        if (count > bound.bytesMax) return Effect.fail(bound.tooLarge())
        pieces.push(piece)
        return Effect.void
      })
    return Effect.map(Stream.runForEach(bytes, add), () => Buffer.concat(pieces))
  })
