/** Takes over the signals of `sealog run` and `sealog lock`. Proof: `test/e2e/Run.test.ts`. */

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
