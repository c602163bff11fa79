/**
 * Keeps the exit of `sealog` from changing the mode of a pager's terminal.
 *
 * At its exit, Node.js gives each open terminal the mode that it saw at its start. In `sealog … | less`, that
 * undoes what the pager has set or restored since. Proof: `test/e2e/CommandOutput.test.ts`.
 */
import { closeSync } from "node:fs"
import { isatty } from "node:tty"

/** If stdout is not the terminal, closes the terminal at the last moment, so that Node.js skips it. */
export function leaveToPager(): void {
  const close = (): void => {
    if (!isatty(1)) for (const descriptor of [0, 2].filter(isatty)) closeSync(descriptor)
  }
  process.once("exit", close)
  // Node.js prints an uncaught error after the event `exit`, and needs stderr for that.
  process.once("uncaughtExceptionMonitor", () => process.off("exit", close))
}
