/**
 * Makes the leader delete the due keys in the background, oldest first (SPEC §28).
 *
 * The leader reads one step's keys from the index at a time, so its memory does not depend on their number.
 * Proof: `test/layers/store/expiry/KeyExpiry.test.ts`, `test/layers/store/expiry/DueKeys.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { Backlog } from "../../../domain/store/expiry/Backlog.ts"
import * as ClockVote from "../../../domain/store/expiry/ClockVote.ts"
import type { Deadline } from "../../../domain/store/expiry/DeadlineIndex.ts"
import * as ExpiryFault from "../../../domain/store/expiry/ExpiryFault.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import * as BackgroundPace from "../../base/runtime/BackgroundPace.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import type * as ClusterClock from "./ClusterClock.ts"
import { type Deadlines, entriesMax, never } from "./Deadlines.ts"

/** The least time between two entries of the sweep, unless they are full. */
const pauseMillis = 250
/** A pass begins at the oldest deadline, because a put can add a deadline that an earlier pass has passed. */
const passMillis = 1_000
const countedAtOnce = 2_048

export interface Sweep {
  /** Ends the sweep's pause or rest. It then also reports the state of the clocks. */
  readonly wake: () => void
  /** Wakes the sweep, and waits for the end of a pass, for a limited time. */
  readonly nextPass: Effect.Effect<void>
}

/** Starts every member's loop. Only the leader proposes, but all watch their clocks. */
export const start = Effect.fnUntraced(function* (
  clock: ClusterClock.ClusterClock,
  deadlines: Deadlines
) {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { counters } = yield* Telemetry
  const isTestClock = !RunningClock.isSystem(yield* Clock.Clock)
  const isAwaited = yield* Latch.make(false)
  const passEnd = yield* Latch.make(false)
  const unlessAwaited = (wait: Effect.Effect<unknown>): Effect.Effect<unknown> =>
    Effect.andThen(Effect.raceFirst(wait, isAwaited.await), isAwaited.close)
  const { forget, isStalled, pass } = yield* makePasses(clock, deadlines, unlessAwaited)

  const report = Effect.fnUntraced(function* (fault: ExpiryFault.Reason | undefined) {
    if (fault !== undefined && fault !== counters.expiryFault) {
      yield* Effect.logWarning(
        `this node has a problem with the expiry of keys: ${ExpiryFault.details[fault]}`
      )
    }
    counters.expiryFault = fault
  })
  const monotonicMillis = yield* MonotonicClock.now
  /** The wall clock minus the monotonic clock in the last round, if a key had a deadline then. */
  let lastOffset: number | undefined
  /** No vote reveals the jump of a single node's clock, or of a majority's clocks. */
  const warnOfJump = (hasDeadlines: boolean): Effect.Effect<void> => {
    const offset = clock.ownMillis() - monotonicMillis()
    const jumpMillis = offset - (lastOffset ?? offset)
    lastOffset = hasDeadlines ? offset : undefined
    if (jumpMillis <= ClockVote.toleranceMillis) return Effect.void
    return Effect.logWarning(
      `this node's clock has jumped ahead by ${Math.round(jumpMillis / 1_000)} s, or its machine was suspended. A wrong clock deletes keys early unless other voters outvote it; check the clock`
    )
  }
  const round = Effect.gen(function* () {
    const nextEntry = engine.appliedBeyond(applied.position.index)
    const expiresAt = engine.halted() === undefined ? deadlines.first() : never
    yield* warnOfJump(expiresAt !== never)
    const waitMillis = expiresAt === never ? never : expiresAt - (clock.agreedMillis() ?? expiresAt)
    counters.oldestDueMillis = Math.max(0, -waitMillis)
    if (waitMillis > 0 || engine.intake()._tag === "Shut") forget()
    const stall = isStalled() ? "behind" : undefined
    yield* report(expiresAt === never ? undefined : (clock.fault() ?? stall))
    const hasMore = waitMillis <= 0 && (yield* pass)
    yield* passEnd.release
    if (hasMore) return
    if (expiresAt === never) yield* nextEntry
    // A sole member polls only to notice a jump of its wall clock, and a test clock has no such jumps.
    const pollMillis = isTestClock && applied.members.byId.size === 1 ? never : clock.freshMillis()
    const idleMillis = expiresAt === never ? 0 : Math.min(waitMillis, pollMillis) - pauseMillis
    const idle = idleMillis > 0 ? Effect.timeoutOption(nextEntry, idleMillis) : Effect.void
    yield* unlessAwaited(Effect.delay(Effect.asVoid(idle), pauseMillis))
  })
  // A node may be closed within the first pause, at every start.
  const wakeIfLeading = () => {
    if (engine.intake()._tag === "Open") isAwaited.openUnsafe()
  }
  yield* Effect.acquireRelease(
    Effect.sync(() => engine.watchLeadership(wakeIfLeading)),
    (unsubscribe) => Effect.sync(unsubscribe)
  )
  yield* Periodic.fork(
    "key expiry",
    deadlines.keysMax === 0 ? report("off") : Effect.forever(round)
  )
  const sweep: Sweep = {
    wake: () => void isAwaited.openUnsafe(),
    nextPass: Effect.asVoid(
      Effect.timeoutOption(Effect.andThen(isAwaited.open, passEnd.await), passMillis)
    )
  }
  return sweep
})

/** What the leader knows while due keys are left. Mutable. */
interface Run {
  readonly backlog: Backlog
  /** The backlog includes the deadlines up to this time. */
  countedMillis: number
  /** The value of the counter of expired keys after the last step. */
  expiredCount: number
  /** The size of the next step. */
  entryCount: number
}

const makePasses = Effect.fnUntraced(function* (
  clock: ClusterClock.ClusterClock,
  { expire, keysMax, list }: Deadlines,
  unlessAwaited: (wait: Effect.Effect<unknown>) => Effect.Effect<unknown>
) {
  const engine = yield* RaftEngine
  const { counters } = yield* Telemetry
  const { beginStep } = yield* BackgroundPace.make
  const nowMillis = yield* MonotonicClock.now
  let current: Run | undefined

  const countDue = Effect.fnUntraced(function* (run: Run, dueMillis: number) {
    let after: Deadline | undefined = { expiresAt: run.countedMillis + 1, key: Buffer.of() }
    run.countedMillis = dueMillis
    while (after !== undefined && !run.backlog.isSaturated) {
      const page: ReadonlyArray<Deadline> = list({ after, dueMillis, limit: countedAtOnce })
      run.backlog.add(page.length)
      after = page[countedAtOnce - 1]
      if (after !== undefined) yield* Effect.yieldNow
    }
  })
  /** Returns the last deadline of the step, or `undefined` if no further key is due. */
  const step = Effect.fnUntraced(function* (run: Run, dueMillis: number, after?: Deadline) {
    const { backlog, entryCount } = run
    const { rest } = beginStep()
    const putsBefore = counters.expiringPuts
    yield* countDue(run, dueMillis)
    const due = list({ after, dueMillis, limit: entryCount * keysMax })
    yield* expire(due)
    if (due.length < entryCount * keysMax) return undefined
    backlog.remove(counters.expiredKeys - run.expiredCount, nowMillis())
    run.expiredCount = counters.expiredKeys
    // Writers can put more keys during one entry than an entry deletes. The sweep then doubles their number.
    const neededCount = Math.ceil((2 * (counters.expiringPuts - putsBefore)) / keysMax)
    run.entryCount = backlog.isGrowing ? Math.max(1, Math.min(neededCount, entriesMax)) : 1
    const factorMax = backlog.isGrowing ? 0 : undefined
    yield* unlessAwaited(rest({ ownCount: entryCount, factorMax }))
    return due.at(-1)
  })
  const forget = (): void => {
    current = undefined
  }
  /** Returns whether the next pass should follow at once. */
  const pass = Effect.gen(function* () {
    const endMillis = nowMillis() + passMillis
    let after: Deadline | undefined
    do {
      const dueMillis = clock.agreedMillis()
      if (dueMillis === undefined || engine.intake()._tag === "Shut") return false
      current ??= {
        backlog: new Backlog(nowMillis()),
        countedMillis: dueMillis,
        expiredCount: counters.expiredKeys,
        entryCount: 1
      }
      after = yield* step(current, dueMillis, after)
    } while (after !== undefined && nowMillis() < endMillis)
    if (after === undefined) forget()
    return after !== undefined
  }).pipe(
    Effect.catch((cause) =>
      Effect.as(Effect.logDebug("cannot delete expired keys now", cause), false)
    )
  )
  return {
    pass,
    forget,
    isStalled: (): boolean => current?.backlog.isStalled(nowMillis()) === true
  }
})
