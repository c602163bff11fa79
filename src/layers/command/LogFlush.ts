/**
 * Gives a slow reader of stderr time for the last log lines, because `process.exit` discards them (SPEC §21).
 * Proof: `test/layers/command/LogFlush.test.ts`, `test/e2e/AccessLog.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CommandProcess } from "./Process.ts"

const waitMillisMax = 2_000

/** Waits until the operating system has accepted the queued lines. Returns at once if there are none. */
export const flush: Effect.Effect<void> = Effect.flatMap(CommandProcess, ({ stderr }) => {
  if (!stderr.writableLength) return Effect.void
  const written = Effect.callback<void>((resume) => {
    // A reader that closes the pipe meanwhile must not crash the process.
    stderr.on("error", () => {})
    stderr.write("", () => resume(Effect.void))
  })
  return Effect.asVoid(Effect.timeoutOption(written, waitMillisMax))
})
