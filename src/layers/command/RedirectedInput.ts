/** Lets a command read a regular file twice even if it arrives as stdin. Proof: `test/e2e/Undo.test.ts`. */
import { fstatSync, read } from "node:fs"
import { promisify } from "node:util"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Limits from "../../domain/Limits.ts"
import type * as InputFile from "../operations/InputFile.ts"
import { CommandProcess } from "./Process.ts"

const pieceBytes = 64 * Limits.kibibyte

/** Returns any other input as it is. */
export const repeatable = (input: InputFile.Input): Effect.Effect<InputFile.Input> =>
  Effect.map(CommandProcess, (process) => {
    if (input.isRepeatable || input.name !== "stdin") return input
    const { fd } = process.stdin as { readonly fd?: number }
    const stats = fd === undefined ? undefined : fstatSync(fd)
    if (stats?.isFile() !== true) return input
    return { ...input, bytes: bytesOf(fd!), isRepeatable: true, sizeBytes: stats.size }
  })

const bytesOf = (fd: number): Stream.Stream<Uint8Array, Error> =>
  Stream.paginate(0, (position) =>
    Effect.tryPromise({
      try: async () => {
        const piece = Buffer.allocUnsafe(pieceBytes)
        const { bytesRead: count } = await promisify(read)(fd, piece, 0, pieceBytes, position)
        const next = count === 0 ? Option.none() : Option.some(position + count)
        return [[piece.subarray(0, count)], next] as const
      },
      catch: (cause) => cause as Error
    })
  )
