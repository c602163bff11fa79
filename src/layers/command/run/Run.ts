/**
 * `sealog run --prefix PREFIX -- COMMAND`: runs a child command with stored keys as environment variables.
 *
 * The values go only into the child's environment. `process.execve` is not used: if it fails, Node.js can
 * abort with a core dump, which would hold the values. Proof: `test/e2e/Run.test.ts`.
 */
import type { ChildProcess } from "node:child_process"
import * as Context from "effect/Context"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { KvStore } from "../../../services/store/KvStore.ts"
import { ClientTransport } from "../../client/ClientTransport.ts"
import * as WholePrefix from "../../library/values/WholePrefix.ts"
import * as ChildExit from "../ChildExit.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Keyboard from "../Keyboard.ts"
import * as Output from "../Output.ts"
import { CommandProcess } from "../Process.ts"
import * as ProcessTree from "../ProcessTree.ts"
import * as Signals from "../Signals.ts"
import * as Variables from "./Variables.ts"

class GraceWithoutWatch extends Data.TaggedError("GraceWithoutWatch") {
  override get message(): string {
    return "--grace applies only to the restarts of --watch; add --watch, or omit --grace"
  }
}

/** At a restart, or if `sealog` is killed, the command has this long between SIGTERM and SIGKILL. */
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
  yield* ChildExit.wait(name, start, stop)
}, Effect.scoped)

const withShellCode = ({ cause, name }: ChildExit.CommandNotRun): ChildExit.CommandNotRun => {
  const exitCode = exitCodes[name === "" || cause.code === "ENOENT" ? "notFound" : "notExecutable"]
  return new ChildExit.CommandNotRun({ name, cause, exitCode })
}

/** Returns a reading of the command's environment. It names a prefix on stderr when that becomes empty. */
function makeReading(
  store: KvStore["Service"],
  prefixes: ReadonlyArray<Uint8Array>,
  options: Variables.Options
): Effect.Effect<NodeJS.ProcessEnv, Variables.Refusal | WholePrefix.ReadFailure> {
  let reported = new Set<string>()
  return Effect.gen(function* () {
    const groups = yield* WholePrefix.readAll(store, prefixes)
    const variables = yield* Effect.fromResult(Variables.of(groups, options))
    const empty = groups.filter(({ settings }) => settings.length === 0)
    const names = new Set(empty.map(({ prefix }) => WholePrefix.quoted(prefix)))
    for (const name of names) {
      if (!reported.has(name))
        yield* Output.complain(`no key has ${name}; using the other prefixes`)
    }
    reported = names
    return variables
  })
}

export const command = Command.make(
  "run",
  {
    line: Argument.String("COMMAND").pipe(
      Argument.withDescription("Command to run and its arguments, after --"),
      Argument.variadic({ min: 1 })
    ),
    prefix: Flag.String("prefix").pipe(
      Flag.withMetavar("TEXT"),
      Flag.withDescription(
        "Read the keys with this prefix; the rest of a key names its variable. Can be repeated: a later prefix overrides an earlier one"
      ),
      Flag.atLeast(1),
      Flag.filter(
        (texts) => !texts.includes(""),
        () => "Expected a prefix that is not empty"
      )
    ),
    watch: Flags.toggle("watch", "Restart the command when its variables change"),
    graceMillis: Flags.duration("grace").pipe(
      Flag.withDescription(
        `With --watch, how long the command has between SIGTERM and SIGKILL. Default: ${graceSeconds}s`
      ),
      Flags.given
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
  Effect.fnUntraced(
    function* ({ graceMillis, line, prefix, watch, ...options }) {
      if (graceMillis !== undefined && !watch) return yield* new GraceWithoutWatch()
      const keyboard = yield* Keyboard.watch
      const { env } = yield* CommandProcess
      const prefixes = prefix.map((text) => Buffer.from(text))
      const connect = Effect.map(Client.services(options), (services) => ({
        way: Context.get(services, ClientTransport).way,
        reading: makeReading(Context.get(services, KvStore), prefixes, { ...options, env })
      }))
      if (!watch) {
        // Close the connection before the command starts, which may run for months.
        const variables = yield* Effect.scoped(Effect.flatMap(connect, ({ reading }) => reading))
        return yield* run(line, variables, keyboard)
      }
      const Restarts = yield* Effect.promise(() => import("./Restarts.ts"))
      yield* Restarts.run({
        ...(yield* connect),
        line,
        prefixes,
        keyboard,
        graceMillis: graceMillis ?? graceSeconds * 1_000
      })
    },
    Effect.catchTag("CommandNotRun", (failure) => Effect.fail(withShellCode(failure))),
    Effect.scoped
  )
).pipe(Command.withDescription("Run a command with the keys of a prefix as environment variables"))
