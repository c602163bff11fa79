/** Takes over the signals of a command. Proof: `test/e2e/Run.test.ts`, `test/e2e/Snapshot.test.ts`. */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"

export const all = [
  "SIGTERM",
  "SIGINT",
  "SIGHUP",
  "SIGQUIT",
  "SIGUSR1",
  "SIGUSR2",
  "SIGALRM",
  "SIGWINCH"
] as const

/**
 * Passes signals to `send`, and returns a function that undoes this. The runtime's own listeners are removed
 * meanwhile, because they would replace the command's exit code with 130.
 */
export function forward(
  signals: ReadonlyArray<NodeJS.Signals>,
  send: (signal: NodeJS.Signals) => void
): () => void {
  const restorers = signals.map((signal) => {
    const listeners = process.listeners(signal)
    const onSignal = () => send(signal)
    // Add before removing: without any listener, the signal would end this process.
    process.on(signal, onSignal)
    for (const listener of listeners) process.off(signal, listener)
    return () => {
      for (const listener of listeners) process.on(signal, listener)
      process.off(signal, onSignal)
    }
  })
  return () => {
    for (const restore of restorers) restore()
  }
}

/**
 * Lets SIGHUP interrupt `work`, so that it removes its partial file, before the signal ends the process.
 * This overrides no `nohup`, because Node.js restores the signal's default action when it starts.
 */
export const cleanUpOnHangup = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    const hangup = Latch.makeUnsafe()
    const onSignal = (): void => void hangup.openUnsafe()
    return Effect.acquireUseRelease(
      Effect.sync(() => process.on("SIGHUP", onSignal)),
      () => Effect.raceFirst(work, Effect.andThen(hangup.await, Effect.interrupt)),
      () =>
        Effect.sync(() => {
          process.off("SIGHUP", onSignal)
          if (hangup.isOpen()) process.kill(process.pid, "SIGHUP")
        })
    )
  })
