/**
 * `sealog lock NAME -- COMMAND`: runs a child command while holding a cluster-wide lock (SPEC §23).
 *
 * The child gets the lock's fencing number in `SEALOG_FENCING`, and `sealog` exits with the child's exit
 * code. If the lock is lost, the child and all its descendants must stop before another client acquires the
 * lock.
 * Proof: `test/e2e/Leases.test.ts`, `test/e2e/LockedCommand.test.ts`.
 */
import type { ChildProcess } from "node:child_process"
import * as Context from "effect/Context"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import * as Scope from "effect/Scope"
import { Locks } from "../../services/library/Locks.ts"
import { KvStore } from "../../services/store/KvStore.ts"
import { OutageReport } from "../base/runtime/OutageRetry.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as LocksLive from "../library/locks/LocksLive.ts"
import * as ChildExit from "./ChildExit.ts"
import * as Client from "./Client.ts"
import * as Failure from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Keyboard from "./Keyboard.ts"
import { CommandProcess } from "./Process.ts"
import * as ProcessTree from "./ProcessTree.ts"
import * as Progress from "./Progress.ts"
import * as Signals from "./Signals.ts"

/**
 * How long the child command gets to exit after SIGTERM, before it is killed. `sealog` keeps the lock during
 * that time. If the lock is lost, the command gets less time: see `graceShare`.
 */
const stopMillisMax = 60_000
/** If the lock is lost, the child command must stop within this fraction of the lock's TTL. */
const graceShare = 0.4
/** The time allowed for a SIGKILL to take effect. */
const killMillis = 500

interface Run {
  readonly line: ReadonlyArray<string>
  readonly env: NodeJS.ProcessEnv
  readonly graceMillis: number
  readonly lost: Effect.Effect<void>
  readonly keyboard: Keyboard.Keyboard
}

/** Runs the command. On interruption, stops all of the command's processes and waits for them to exit. */
const run = ({ env, graceMillis, keyboard, line: [name = "", ...args], lost }: Run) =>
  Effect.gen(function* () {
    const processes = yield* ProcessTree.guarded(Math.floor(graceMillis / 1_000))
    const deadline = Effect.raceFirst(
      Effect.sleep(stopMillisMax),
      Effect.andThen(lost, Effect.sleep(Math.max(0, graceMillis - killMillis)))
    )
    const stopProcesses = Effect.raceFirst(
      Effect.as(processes.stop("SIGTERM"), true),
      Effect.as(deadline, false)
    ).pipe(
      Effect.flatMap((isStopped) => (isStopped ? Effect.void : processes.stop("SIGKILL"))),
      Effect.timeoutOption(stopMillisMax + killMillis),
      // A command that no signal reaches, such as that of another user, keeps the lock until it exits.
      Effect.andThen(processes.exited)
    )
    let child: ChildProcess | undefined
    let restoreSignals = () => {}
    const start = () => {
      restoreSignals = Signals.forward(["SIGINT"], (signal) =>
        keyboard.deliver(signal, child, terminate)
      )
      child = processes.start(name, args, env)
      return child
    }
    yield* Effect.addFinalizer(() => Effect.sync(restoreSignals))
    // The background jobs of a shell ignore Ctrl-C, and must not continue without the lock.
    yield* Effect.uninterruptibleMask((restore) =>
      Effect.gen(function* () {
        const end = yield* Effect.result(restore(ChildExit.wait(name, start, stopProcesses)))
        if (!(yield* keyboard.hasInterrupted)) return yield* Effect.fromResult(end)
        yield* stopProcesses
        return yield* new Failure.ChildEnded({ code: Failure.exitCodeInterrupted })
      })
    )
  }).pipe(Effect.scoped)

const terminate = (): void => void process.kill(process.pid, "SIGTERM")

/** Treats a closed terminal (SIGHUP) and Ctrl-\ (SIGQUIT) like SIGTERM, which stops the command. */
const forwardStopSignals = Effect.acquireRelease(
  Effect.sync(() => {
    for (const signal of extraStopSignals) process.on(signal, terminate)
  }),
  () =>
    Effect.sync(() => {
      for (const signal of extraStopSignals) process.off(signal, terminate)
    })
)
const extraStopSignals = ["SIGHUP", "SIGQUIT"] as const

const probeMillis = 2_000
const silenceMillis = 5_000

/**
 * Repeats `probe`, and reports once for each outage that it gets no answer. A waiter only listens, so a node
 * that hangs would otherwise look like a lock that is held.
 */
export const reportSilence: (probe: Effect.Effect<unknown, unknown>) => Effect.Effect<never> =
  Effect.fnUntraced(function* (probe) {
    const report = yield* OutageReport
    for (;;) {
      yield* Effect.sleep(probeMillis)
      const answer = yield* RunningClock.timeoutOption(Effect.ignore(probe), silenceMillis)
      if (Option.isSome(answer)) continue
      yield* report(
        `no answer from the node for ${silenceMillis / 1_000} s; still waiting for the lock`
      )
      yield* Effect.ignore(Effect.retry(probe, Schedule.spaced(probeMillis)))
    }
  })

export const command = Command.make(
  "lock",
  {
    name: Argument.String("NAME").pipe(
      Argument.withDescription("Name of the lock; its keys in the store start with NAME/"),
      Argument.filter(
        (name) => name !== "",
        () => "a name that is not empty"
      )
    ),
    line: Argument.variadic(
      Argument.String("COMMAND").pipe(
        Argument.withDescription("Command to run and its arguments, after --")
      ),
      { min: 1 }
    ),
    ttlMillis: Flags.duration("ttl").pipe(
      Flag.withDescription("How long the lock stays held if this machine fails"),
      Flag.withDefault(10_000)
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ line, name, ttlMillis, ...options }) {
    const { env } = yield* CommandProcess
    const graceMillis = graceShare * ttlMillis
    yield* forwardStopSignals
    const keyboard = yield* Keyboard.watch
    const services = yield* Client.services(options)
    const layer = LocksLive.layer({ ttl: ttlMillis, grace: graceMillis })
    const locks = Context.get(yield* Effect.provideContext(Layer.build(layer), services), Locks)
    const progressScope = yield* Scope.make()
    yield* Scope.provide(Progress.wait(`waiting for the lock ${name}`), progressScope)
    const probe = Context.get(services, KvStore).get(Buffer.from(`${name}/`), { stale: true })
    yield* Effect.forkIn(reportSilence(probe), progressScope)
    yield* locks
      .withLock(name, ({ fencing, lost = Effect.never }) =>
        Effect.andThen(
          Scope.close(progressScope, Exit.void),
          run({
            line,
            lost,
            graceMillis,
            keyboard,
            env: { ...env, SEALOG_FENCING: String(fencing) }
          })
        )
      )
      .pipe(Effect.ensuring(Scope.close(progressScope, Exit.void)))
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Run a command while holding a cluster-wide lock; the command gets the fencing number in SEALOG_FENCING"
  )
)
