/**
 * Handles SIGHUP in a node. A service reloads its settings, and a node that was started in a terminal stops
 * when the terminal closes. Proof: `test/e2e/Config.test.ts`.
 *
 * Without a handler, `systemctl reload` would end the process, and systemd would not restart it.
 */
import { closeSync, openSync } from "node:fs"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { CommandProcess } from "../Process.ts"

/** Whether the controlling terminal of this process is still open. */
const hasTerminal = (): boolean => {
  try {
    closeSync(openSync("/dev/tty", "r"))
    return true
  } catch {
    return false
  }
}

/** Installs the handler until the scope closes. */
export const handled = (reload: Effect.Effect<void>): Effect.Effect<void, never, Scope.Scope> =>
  Effect.gen(function* () {
    const { stderr, stdout } = yield* CommandProcess
    const writesToTerminal = stdout.isTTY === true || stderr.isTTY === true
    const run = Effect.runForkWith(yield* Effect.context())
    const onSignal = () => {
      if (writesToTerminal && !hasTerminal()) process.kill(process.pid, "SIGTERM")
      else run(reload)
    }
    process.on("SIGHUP", onSignal)
    yield* Effect.addFinalizer(() => Effect.sync(() => process.off("SIGHUP", onSignal)))
  })
