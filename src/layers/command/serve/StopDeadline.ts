/**
 * The last bound of a stop: a process that does not end in time is ended (SPEC §9).
 *
 * What must never happen: one that does not end when it is told to, because of a fibre that nobody can
 * interrupt. Proof: `test/layers/command/serve/StopDeadline.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Output from "../Output.ts"

const signals = ["SIGTERM", "SIGINT"] as const

/**
 * While the scope is open, the first signal that tells the process to stop gives it this long. Then it
 * ends, as a crash would end it but with code 0: what was acknowledged is on disk.
 */
export const ofProcess = (millis: number): Effect.Effect<void, never, Scope.Scope> =>
  Effect.asVoid(
    Effect.acquireRelease(
      Effect.map(Output.logger, (log) => {
        let timer: NodeJS.Timeout | undefined
        const told = () => {
          timer ??= setTimeout(() => {
            log(`the node has not stopped within ${millis} ms, and is ended`)
            process.exit(0)
          }, millis)
        }
        for (const signal of signals) process.on(signal, told)
        return () => {
          clearTimeout(timer)
          for (const signal of signals) process.off(signal, told)
        }
      }),
      (disarm) => Effect.sync(disarm)
    )
  )
