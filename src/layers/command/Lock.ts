/**
 * `sealog lock NAME -- COMMAND`: runs a command as the only one of its name in the cluster (SPEC §23).
 *
 * The command finds its fencing number in `SEALOG_FENCING`, is stopped when the lock is lost, and its exit
 * code is that of this one. What must never happen: a command, or a process that it has started, that works
 * on while somebody else has the lock. Proof: `test/e2e/Leases.test.ts`, `test/e2e/LockedCommand.test.ts`.
 */
import { spawn } from "node:child_process"
import { constants } from "node:os"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as SystemReason from "../operations/SystemReason.ts"
import * as Client from "./Client.ts"
import * as Failure from "./Failure.ts"
import { CommandProcess } from "./Process.ts"
import * as ProcessTree from "./ProcessTree.ts"
import * as Progress from "./Progress.ts"

class CommandNotRun extends Data.TaggedError("CommandNotRun")<{
  readonly name: string
  readonly cause: Error
}> {
  override get message() {
    return `${this.name} could not be run (${SystemReason.of(this.cause)})`
  }
}

/** Of a command that is told to stop while the lock is held: others wait, but nobody works beside it. */
const patienceMillis = 60_000
/** Of the time of the lock, the part that the command has to stop when the cluster is out of reach. */
const graceShare = 0.4
/** By then a SIGKILL has been carried out. */
const killMillis = 500

interface Run {
  readonly line: ReadonlyArray<string>
  readonly env: NodeJS.ProcessEnv
  readonly graceMillis: number
  readonly lost: Effect.Effect<void>
}

/** Interrupted, it returns when nothing of the command runs any more. */
const run = ({ env, graceMillis, line: [name = "", ...given], lost }: Run) =>
  Effect.gen(function* () {
    const child = spawn(name, given, { stdio: "inherit", env })
    const ended = Deferred.makeUnsafe<void, Failure.ChildEnded | CommandNotRun>()
    const fails = (failure: Failure.ChildEnded | CommandNotRun) =>
      Deferred.doneUnsafe(ended, Effect.fail(failure))
    child.once("error", (cause) => fails(new CommandNotRun({ name, cause })))
    child.once("exit", (exitCode, signal) => {
      const code = exitCode ?? 128 + constants.signals[signal!]
      if (code === 0) Deferred.doneUnsafe(ended, Effect.void)
      else fails(new Failure.ChildEnded({ code }))
    })
    if (child.pid === undefined) return yield* Deferred.await(ended)
    const processes = yield* ProcessTree.guarded(child.pid, Math.floor(graceMillis / 1_000))
    const outOfTime = Effect.raceFirst(
      Effect.sleep(patienceMillis),
      Effect.andThen(lost, Effect.sleep(Math.max(0, graceMillis - killMillis)))
    )
    const stopped = Effect.raceFirst(
      Effect.as(processes.stop("SIGTERM"), true),
      Effect.as(outOfTime, false)
    ).pipe(
      Effect.flatMap((isStopped) => (isStopped ? Effect.void : processes.stop("SIGKILL"))),
      Effect.timeoutOption(patienceMillis + killMillis)
    )
    yield* Effect.onInterrupt(Deferred.await(ended), () => stopped)
  }).pipe(Effect.scoped)

/** A closed terminal and Ctrl-\ stop the command as SIGTERM does. */
const asTerminated = Effect.acquireRelease(
  Effect.sync(() => {
    const onSignal = () => void process.kill(process.pid, "SIGTERM")
    for (const signal of alsoStopping) process.on(signal, onSignal)
    return onSignal
  }),
  (onSignal) =>
    Effect.sync(() => {
      for (const signal of alsoStopping) process.off(signal, onSignal)
    })
)
const alsoStopping = ["SIGHUP", "SIGQUIT"] as const

export const command = Command.make(
  "lock",
  {
    name: Argument.String("NAME").pipe(
      Argument.withDescription("The lock; its keys in the store begin with NAME/")
    ),
    line: Argument.variadic(
      Argument.String("COMMAND").pipe(Argument.withDescription("What to run, behind --")),
      { min: 1 }
    ),
    ttl: Flag.Int("ttl").pipe(
      Flag.withMetavar("SECONDS"),
      Flag.withDescription("How long others wait where this machine has died"),
      Flag.withDefault(10)
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ line, name, ttl, ...given }) {
    const { env } = yield* CommandProcess
    const graceMillis = graceShare * 1_000 * ttl
    yield* asTerminated
    const locks = yield* Client.locks(given, {
      ttl: Duration.seconds(ttl),
      grace: graceMillis
    })
    const waiting = yield* Scope.make()
    yield* Scope.provide(Progress.wait(`others have the lock ${name}`), waiting)
    yield* locks
      .withLock(name, ({ fencing, lost = Effect.never }) =>
        Effect.andThen(
          Scope.close(waiting, Exit.void),
          run({ line, lost, graceMillis, env: { ...env, SEALOG_FENCING: String(fencing) } })
        )
      )
      .pipe(Effect.ensuring(Scope.close(waiting, Exit.void)))
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Run a command as the only one of that name, wherever it is run; it finds its number in SEALOG_FENCING"
  )
)
