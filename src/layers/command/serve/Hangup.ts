/**
 * What SIGHUP does to a node: a service reads its settings again, and a node that was started in a terminal
 * stops when that is closed. Proof: `test/e2e/Config.test.ts`.
 *
 * Without a handler the signal ends the process, and systemd does not start a service again that was ended by
 * `systemctl reload`.
 */
import { closeSync, openSync } from "node:fs"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { CommandProcess } from "../Process.ts"

/** Does this process have a terminal that is open? */
const hasTerminal = (): boolean => {
  try {
    closeSync(openSync("/dev/tty", "r"))
    return true
  } catch {
    return false
  }
}

/** Until the scope closes. */
export const handled = (reload: Effect.Effect<void>): Effect.Effect<void, never, Scope.Scope> =>
  Effect.gen(function* () {
    const { stderr, stdout } = yield* CommandProcess
    const isShown = stdout.isTTY === true || stderr.isTTY === true
    const run = Effect.runForkWith(yield* Effect.context())
    const onSignal = () => {
      if (isShown && !hasTerminal()) process.kill(process.pid, "SIGTERM")
      else run(reload)
    }
    process.on("SIGHUP", onSignal)
    yield* Effect.addFinalizer(() => Effect.sync(() => process.off("SIGHUP", onSignal)))
  })
