/**
 * The KEK from a command of the local configuration that prints it (SPEC §4): so whatever keeps keys, and has
 * a program of its own, can be the custodian.
 *
 * What must never happen: a command that anybody but who configures this machine has written; a wait without
 * an end; a process that is left behind; a byte of the KEK in an error. What the command complains of goes to
 * stderr as it is. Proof: `test/layers/encryption/KekProviderCommand.test.ts`.
 */
import { spawn } from "node:child_process"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import * as KekContent from "../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as RunningClock from "../RunningClock.ts"

export interface Options {
  /** For `/bin/sh -c`. */
  readonly command: string
  /** After that it is ended; 30 s. */
  readonly timeoutMillis?: number
  /** Of the command; that of this process if left out. */
  readonly environment?: NodeJS.ProcessEnv
}

type Unusable = Pick<KekUnavailable, "reason" | "detail">

const defaultTimeoutMillis = 30_000

/** What it prints; one byte more than a KEK has is enough to see that it is none. */
const printed = ({
  command,
  environment = process.env
}: Options): Effect.Effect<Buffer, Unusable> =>
  Effect.callback((resume) => {
    const content = Buffer.allocUnsafeSlow(KekContent.bytesMax + 1)
    let length = 0
    // A group of its own: what the shell has begun ends with it.
    const child = spawn("/bin/sh", ["-c", command], {
      stdio: ["ignore", "pipe", "inherit"],
      detached: true,
      env: environment
    })
    const failed = (detail: string) => {
      content.fill(0)
      resume(Effect.fail({ reason: "unreachable", detail }))
    }
    child.stdout.on("data", (piece: Buffer) => {
      length += piece.copy(content, length)
      piece.fill(0)
    })
    child.once("error", ({ message }) => failed(message))
    child.once("close", (code, signal) => {
      if (code === 0) resume(Effect.succeed(content.subarray(0, length)))
      else failed(code === null ? `it was ended by ${signal}` : `it ended with code ${code}`)
    })
    return Effect.sync(() => {
      content.fill(0)
      if (child.pid !== undefined && child.exitCode === null) killGroup(child.pid)
    })
  })

const killGroup = (pid: number) => {
  try {
    process.kill(-pid, "SIGKILL")
  } catch {
    // It has ended meanwhile.
  }
}

const decoded = (content: Buffer): Result.Result<KeyEncryptionKey, Unusable> => {
  const read = KekContent.decode(content)
  content.fill(0)
  return Result.map(read, (bytes) => new KeyEncryptionKey(bytes))
}

export const layer = (options: Options): Layer.Layer<KekProvider> => {
  const { timeoutMillis = defaultTimeoutMillis } = options
  const source = "the command of --kek-command"
  const timedOut: Unusable = { reason: "unreachable", detail: `no answer in ${timeoutMillis} ms` }
  return Layer.succeed(KekProvider, {
    source,
    load: printed(options).pipe(
      (answer) =>
        RunningClock.timeoutOrElse(answer, {
          duration: timeoutMillis,
          orElse: () => Effect.fail(timedOut)
        }),
      Effect.flatMap((content) => Effect.fromResult(decoded(content))),
      Effect.mapError((problem) => new KekUnavailable({ source, ...problem }))
    )
  })
}
