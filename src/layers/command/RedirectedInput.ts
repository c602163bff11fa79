/** Lets a command read a regular file twice even if it arrives as stdin. Proof: `test/e2e/Undo.test.ts`. */
import { fstatSync, read } from "node:fs"
import { promisify } from "node:util"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Limits from "../../domain/Limits.ts"
import * as InputFile from "../procedures/InputFile.ts"
import { CommandProcess } from "./Process.ts"

const pieceBytes = 64 * Limits.kibibyte

/** Returns any other input as it is. */
export const repeatable: (path: string, input: InputFile.Input) => Effect.Effect<InputFile.Input> =
  Effect.fnUntraced(function* (path: string, input: InputFile.Input) {
    if (!InputFile.meansStdin(path)) return input
    const { fd } = (yield* CommandProcess).stdin as { readonly fd?: number }
    if (fd === undefined || !fstatSync(fd).isFile()) return input
    const start = yield* Effect.cached(positionOf(fd))
    const bytes = Stream.unwrap(Effect.map(start, (position) => bytesOf(fd, position)))
    return { ...input, bytes, isRepeatable: true, sizeBytes: fstatSync(fd).size }
  })

/** A script may have read the first bytes. Node cannot tell the position, so this counts what is left. */
const positionOf = (fd: number): Effect.Effect<number, Error> =>
  Effect.map(
    Stream.runFold(
      bytesOf(fd, null),
      () => 0,
      (count, { length }) => count + length
    ),
    (leftBytes) => fstatSync(fd).size - leftBytes
  )

/** With `null`, reads from the descriptor's own position, and moves it. */
const bytesOf = (fd: number, start: number | null): Stream.Stream<Uint8Array, Error> =>
  Stream.paginate(start, (position) =>
    Effect.tryPromise({
      try: async () => {
        const piece = Buffer.allocUnsafe(pieceBytes)
        const { bytesRead: count } = await promisify(read)(fd, piece, 0, pieceBytes, position)
        const next = position === null ? null : position + count
        return [
          [piece.subarray(0, count)],
          count === 0 ? Option.none() : Option.some(next)
        ] as const
      },
      catch: (cause) => cause as Error
    })
  )
