/**
 * A single thread of virtual time. The scheduler, clock and randomness of an Effect program all derive from
 * one seed.
 *
 * Runnable tasks run in an order that the seed draws, with preemption. Time passes only when nothing is
 * runnable. The program must not use a real timer, promise or random number, or its seed would not be
 * reproducible. Proof: `OneNode.test.ts` runs each seed twice.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import type * as Exit from "effect/Exit"
import type * as Fiber from "effect/Fiber"
import * as Random from "effect/Random"
import * as References from "effect/References"
import type * as Scheduler from "effect/Scheduler"
import * as Level from "../../src/domain/membership/level/Level.ts"
import { LevelLimit } from "../../src/services/membership/LevelLimit.ts"
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"

interface Timer {
  readonly at: number
  readonly order: number
  readonly run: () => void
}

/** A fibre always yields after this many operations, as in Effect's own scheduler. */
const operationsMax = 2_048

export class Sim implements Scheduler.Scheduler, Scheduler.SchedulerDispatcher, Clock.Clock {
  readonly executionMode = "async" as const
  readonly numbers: SeededNumbers
  /** Turns of the scheduler so far. */
  steps = 0
  /** The simulation halts after this many turns. */
  stepsMax = Number.POSITIVE_INFINITY
  /** A fibre yields after one in this many operations, on average. */
  private readonly preemptedOnceIn: number
  private readonly tasks: Array<() => void> = []
  private readonly next: Array<() => void> = []
  /** Sorted, with the next timer last. */
  private readonly timers: Array<Timer> = []
  private nowMillis = 0
  private timerCount = 0
  private hash = 0
  private isHalted = false

  constructor(seed: number, preemptedOnceIn = 20) {
    this.numbers = seededNumbers(seed)
    this.preemptedOnceIn = preemptedOnceIn
  }

  /** A hash of everything that ran, in order. Equal seeds must produce equal hashes. */
  get traceHash(): number {
    return this.hash
  }

  /** Stops the simulation. No further task runs. */
  halt(): void {
    this.isHalted = true
  }

  /** Schedules `run` after `millis` of virtual time. Returns a function that cancels it. */
  after(millis: number, run: () => void): () => void {
    const timer = { at: this.nowMillis + Math.max(0, millis), order: this.timerCount++, run }
    this.timers.splice(this.timers.findLastIndex(({ at }) => at > timer.at) + 1, 0, timer)
    return () => {
      const position = this.timers.indexOf(timer)
      if (position >= 0) this.timers.splice(position, 1)
    }
  }

  /** Adds something observable to the trace. */
  note(text: string): void {
    for (const character of text) this.mix(character.charCodeAt(0))
  }

  shouldYield(fiber: Fiber.Fiber<unknown, unknown>): boolean {
    return fiber.currentOpCount >= operationsMax || this.numbers.below(this.preemptedOnceIn) === 0
  }

  makeDispatcher(): Scheduler.SchedulerDispatcher {
    return this
  }

  scheduleTask(task: () => void): void {
    this.tasks.push(task)
  }

  /** Runs the task right after the current turn, before any other turn. */
  afterTurn(task: () => void): void {
    this.next.push(task)
  }

  flush(): void {
    while (!this.isHalted) {
      this.next.shift()?.()
      if (this.next.length > 0) continue
      if (this.tasks.length === 0) return
      const at = this.numbers.below(this.tasks.length)
      this.mix(at)
      this.steps += 1
      if (this.steps >= this.stepsMax) this.halt()
      this.tasks.splice(at, 1)[0]?.()
    }
  }

  currentTimeMillisUnsafe(): number {
    return this.nowMillis
  }

  currentTimeNanosUnsafe(): bigint {
    return BigInt(Math.round(this.nowMillis * 1e6))
  }

  monotonicTimeNanosUnsafe(): bigint {
    return this.currentTimeNanosUnsafe()
  }

  readonly currentTimeMillis = Effect.sync(() => this.currentTimeMillisUnsafe())
  readonly currentTimeNanos = Effect.sync(() => this.currentTimeNanosUnsafe())
  readonly monotonicTimeNanos = Effect.sync(() => this.monotonicTimeNanosUnsafe())

  sleep(duration: Duration.Duration): Effect.Effect<void> {
    return Effect.callback((resume) => {
      const cancel = this.after(Duration.toMillis(duration), () => resume(Effect.void))
      return Effect.sync(cancel)
    })
  }

  /** Runs a program to its end. Throws on a deadlock, when nothing is runnable and no timer is pending. */
  run<A, E>(program: Effect.Effect<A, E>): Exit.Exit<A, E> {
    const exit = this.runUnlessHalted(program)
    if (exit === undefined) throw new Error("the simulation was halted")
    return exit
  }

  /** Like `run`, but returns `undefined` if the simulation halts first. */
  runUnlessHalted<A, E>(program: Effect.Effect<A, E>): Exit.Exit<A, E> | undefined {
    const fiber = Effect.runForkWith(Context.make(References.MinimumLogLevel, "None"))(
      program.pipe(
        Effect.provideService(Clock.Clock, this),
        // Also allow the level whose format this release may still change.
        Effect.provideService(LevelLimit, Level.newest),
        Effect.provideService(Random.Random, {
          nextIntUnsafe: () => this.numbers.below(2 ** 31),
          nextDoubleUnsafe: () => this.numbers.next()
        })
      ),
      { scheduler: this }
    )
    for (;;) {
      this.flush()
      if (this.isHalted) return undefined
      const exit = fiber.pollUnsafe()
      if (exit !== undefined) return exit
      this.passTime()
    }
  }

  /** Runs everything that is due by `untilMillis`, to keep up with the clock of another simulation. */
  advance(untilMillis: number): void {
    this.flush()
    while (!this.isHalted && this.timers.some(({ at }) => at <= untilMillis)) {
      this.passTime()
      this.flush()
    }
    this.nowMillis = untilMillis
  }

  private passTime(): void {
    const next = this.timers.pop()
    if (next === undefined) throw new Error(`deadlock after ${this.steps} steps: nothing is ready`)
    this.nowMillis = next.at
    this.mix(next.order)
    next.run()
  }

  private mix(value: number): void {
    this.hash = (Math.imul(this.hash ^ value, 0x01000193) + 0x9e3779b9) >>> 0
  }
}
