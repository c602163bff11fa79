/**
 * Forces the process to exit if its shutdown takes too long (SPEC §9).
 *
 * A stop signal must always end the process, even if a fibre cannot be interrupted, or a read hangs.
 * Proof: `test/layers/command/serve/StopDeadline.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as UrgentWarning from "../../base/runtime/UrgentWarning.ts"
import * as SecretFile from "../../encryption/keys/SecretFile.ts"
import * as LogFlush from "../LogFlush.ts"
import * as Output from "../Output.ts"

const signals = ["SIGTERM", "SIGINT"] as const

/** A read gets a second to return after the node has closed. */
const pollMillis = 20
const pollsMax = 50

/**
 * While the scope is open, the first stop signal starts a timer. If the node is still running after `millis`,
 * the process exits without cleanup and with code 0. This is safe because every acknowledged write is already
 * on disk.
 *
 * `process.exit` waits for Node's threads. So while a read hangs, the process ends by the signal instead.
 */
export const ofProcess = Effect.fnUntraced(function* (
  millis: number
): Effect.fn.Return<void, never, Scope.Scope> {
  const log = yield* Output.logger
  let stop: { readonly signal: NodeJS.Signals; readonly timer: NodeJS.Timeout } | undefined
  const onSignal = (signal: NodeJS.Signals): void => {
    const force = (): void => {
      const isReading = SecretFile.isReading()
      const end = isReading ? hangingReadText(signal) : "forcing it to exit"
      log(`the node did not stop within ${millis} ms; ${end}`)
      if (isReading) endBy(signal)
      process.exit(0)
    }
    stop ??= { signal, timer: setTimeout(force, millis) }
  }
  yield* Effect.addFinalizer(
    Effect.fnUntraced(function* () {
      if (yield* hasHangingRead) {
        yield* UrgentWarning.log(`the node is closed, but ${hangingReadText(stop?.signal)}`)
        yield* LogFlush.flush
        if (stop !== undefined) endBy(stop.signal)
      }
      clearTimeout(stop?.timer)
      for (const signal of signals) process.off(signal, onSignal)
    })
  )
  for (const signal of signals) process.on(signal, onSignal)
}, Effect.uninterruptible)

const hasHangingRead: Effect.Effect<boolean> = Effect.gen(function* () {
  for (let polls = 0; polls < pollsMax && SecretFile.isReading(); polls++)
    yield* Effect.sleep(pollMillis)
  return SecretFile.isReading()
})

function hangingReadText(signal: NodeJS.Signals | undefined): string {
  const canEndBySignal = signal !== undefined && process.pid !== 1
  const end = canEndBySignal ? `by ${signal}` : "when the read returns, or by SIGKILL"
  return `a read of its KEK or certificate file hangs; the process ends ${end}`
}

/** Returns only in the first process of a container, which the kernel shields from its own signals. */
function endBy(signal: NodeJS.Signals): void {
  process.removeAllListeners(signal)
  process.kill(process.pid, signal)
}
