/**
 * Reads a small file that holds a secret.
 *
 * A file is rejected if it is world-readable, or writable by anyone but its owner. A group-readable file is
 * accepted, because systemd and Kubernetes pass secrets in such files. The read buffer is always zeroed.
 * Proof: `test/layers/encryption/keys/KekProvider.test.ts`.
 */

import { constants } from "node:fs"
import { open } from "node:fs/promises"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as ErrorCode from "../../../domain/ErrorCode.ts"

export interface Unusable<Reason> {
  readonly reason: Reason | "missing" | "tooOpen" | "unreadable"
  /** Describes the problem. It never contains bytes of the secret. */
  readonly detail?: string
}

/** The mode bits that must not be set: world-readable, group-writable and world-writable. */
const tooOpenMask = 0o026

export const octal = (mode: number): string => `0${(mode & 0o777).toString(8).padStart(3, "0")}`

export const problemOfMode = (mode: number): Unusable<never> | undefined =>
  (mode & tooOpenMask) === 0 ? undefined : { reason: "tooOpen", detail: `mode ${octal(mode)}` }

/** The messages for a file that is missing or unreadable, or whose permissions are too open. */
export const cures = {
  missing: "there is no such file",
  unreadable: "it cannot be read",
  tooOpen: "other users can read or change it; set its mode to 0600"
} as const

/** The `detail` for a pipe, a device or a directory. */
export const notAFile = "not a regular file"

interface Options {
  /** Set this for a file that is not secret. The file's permissions are then not checked. */
  readonly isPublic?: boolean
}

/**
 * Reads the file and decodes it. `decode` receives at most `bytesMax + 1` bytes, so that it can detect a file
 * that is too long. `decode` must not keep a reference to the buffer.
 */
export const read = <A, Reason>(
  path: string,
  bytesMax: number,
  decode: (content: Buffer, mode: number) => Result.Result<A, Unusable<Reason>>,
  { isPublic = false }: Options = {}
): Effect.Effect<A, Unusable<Reason>> =>
  Effect.promise(async (): Promise<Result.Result<A, Unusable<Reason>>> => {
    readCount += 1
    try {
      // Without O_NONBLOCK, opening a named pipe would block until a writer opens it.
      const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
      const content = Buffer.allocUnsafeSlow(bytesMax + 1)
      try {
        const stat = await file.stat()
        if (!stat.isFile()) return Result.fail({ reason: "unreadable", detail: notAFile })
        const { mode } = stat
        const problem = isPublic ? undefined : problemOfMode(mode)
        if (problem !== undefined) return Result.fail(problem)
        const { bytesRead } = await file.read(content, 0, content.length, 0)
        return decode(content.subarray(0, bytesRead), mode)
      } finally {
        content.fill(0)
        await file.close()
      }
    } catch (error) {
      const isMissing = ErrorCode.of(error) === "ENOENT"
      return Result.fail({ reason: isMissing ? "missing" : "unreadable" })
    } finally {
      readCount -= 1
    }
  }).pipe(Effect.flatMap(Effect.fromResult))

let readCount = 0

/** Whether a read is running in this process. An interrupted read runs on, and may hang with its mount. */
export const isReading = (): boolean => readCount > 0
