/**
 * `sealog run --prefix PREFIX -- COMMAND`: runs a child command with stored keys as environment variables.
 *
 * The values go only into the child's environment. `process.execve` is not used: if it fails, Node.js can
 * abort with a core dump, which would hold the values. Proof: `test/e2e/Run.test.ts`.
 */
import type { ChildProcess } from "node:child_process"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { KvStore } from "../../../services/requests/KvStore.ts"
import * as WholePrefix from "../../operations/WholePrefix.ts"
import * as ChildExit from "../ChildExit.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Keyboard from "../Keyboard.ts"
import { CommandProcess } from "../Process.ts"
import * as ProcessTree from "../ProcessTree.ts"
import * as Signals from "../Signals.ts"
import * as Variables from "./Variables.ts"

class PrefixEmpty extends Data.TaggedError("PrefixEmpty") {
  override get message(): string {
    return "the command was not started, because no key has this prefix; check --prefix and the cluster's address"
  }
}

/** If `sealog` is killed, the command has this long between SIGTERM and SIGKILL. */
const graceSeconds = 10
/** The exit codes of a POSIX shell. */
const exitCodes = { notExecutable: 126, notFound: 127 } as const

const run = Effect.fnUntraced(function* (
  [name = "", ...args]: ReadonlyArray<string>,
  env: NodeJS.ProcessEnv,
  keyboard: Keyboard.Keyboard
) {
  const processes = yield* ProcessTree.guarded(graceSeconds)
  let child: ChildProcess | undefined
  let restoreSignals = () => {}
  // Take over the signals and start the command in one step, so that no signal is lost in between.
  const start = () => {
    restoreSignals = Signals.forward(Signals.all, (signal) =>
      keyboard.deliver(signal, child, () => child?.kill(signal))
    )
    child = processes.start(name, args, env)
    return child
  }
  yield* Effect.addFinalizer(() => Effect.sync(restoreSignals))
  const stop = Effect.sync(() => child?.kill())
  yield* Effect.catchTag(ChildExit.wait(name, start, stop), "CommandNotRun", ({ cause }) => {
    const exitCode =
      exitCodes[name === "" || cause.code === "ENOENT" ? "notFound" : "notExecutable"]
    return Effect.fail(new ChildExit.CommandNotRun({ name, cause, exitCode }))
  })
}, Effect.scoped)

export const command = Command.make(
  "run",
  {
    line: Argument.String("COMMAND").pipe(
      Argument.withDescription("Command to run and its arguments, after --"),
      Argument.variadic({ min: 1 })
    ),
    prefix: Flag.String("prefix").pipe(
      Flag.withMetavar("TEXT"),
      Flag.withDescription("Read the keys with this prefix; the rest of a key names its variable"),
      Flag.between(1, 1),
      Flag.map(([text]) => text!),
      Flag.filter(
        (text) => text !== "",
        () => "Expected a prefix that is not empty"
      )
    ),
    override: Flag.Boolean("override").pipe(
      Flag.withOptionalValue("true"),
      Flag.withDescription(
        "Let keys replace variables that are already set; with --no-override, those variables stay"
      ),
      Flags.given
    ),
    allow: Flag.String("allow").pipe(
      Flag.withMetavar("VARIABLE"),
      Flag.withDescription(
        "Let a key set this variable, even if it loads code or is already set; can be repeated"
      ),
      Flag.atLeast(0)
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ line, ...options }) {
    const keyboard = yield* Keyboard.watch
    // Close the connection before the command starts, which may run for months.
    const settings = yield* Client.service(options, KvStore).pipe(
      Effect.flatMap((store) => WholePrefix.read(store, Buffer.from(options.prefix))),
      Effect.scoped
    )
    if (settings.length === 0) return yield* new PrefixEmpty()
    const { env } = yield* CommandProcess
    const variables = yield* Effect.fromResult(Variables.of(settings, { ...options, env }))
    yield* run(line, variables, keyboard)
  }, Effect.scoped)
).pipe(Command.withDescription("Run a command with the keys of a prefix as environment variables"))
