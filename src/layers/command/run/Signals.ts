/** Passes the signals of `sealog run` on to its child command. Proof: `test/e2e/Run.test.ts`. */
import { readFileSync } from "node:fs"
import { isatty } from "node:tty"

const signals = [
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
export function forward(send: (signal: NodeJS.Signals) => void): () => void {
  const restorers = signals.map((signal) => {
    const listeners = process.listeners(signal)
    const onSignal = () => isFromKeyboard(signal) || send(signal)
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
 * A terminal sends Ctrl-C to the command too, and many programs skip their cleanup at a second Ctrl-C.
 * Node.js does not report the sender of a signal, so this function assumes the terminal in a foreground job.
 */
function isFromKeyboard(signal: NodeJS.Signals): boolean {
  if ((signal !== "SIGINT" && signal !== "SIGQUIT") || !isatty(0)) return false
  try {
    const fields = readFileSync("/proc/self/stat", "utf8").replace(/^.*\) /s, "")
    const [, , group, , , foregroundGroup] = fields.split(" ")
    return group === foregroundGroup
  } catch {
    return true
  }
}
