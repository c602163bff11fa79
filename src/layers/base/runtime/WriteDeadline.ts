/**
 * The one time-out of a write, counted from its arrival at this node (SPEC §9).
 *
 * The deadline travels with the request, and limits every wait on the way to the log. The node answers the
 * write by then, and never proposes it later. A lock's release relies on that (SPEC §23).
 * Proof: `test/layers/server/forwarding/WriteDeadline.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as MonotonicClock from "./MonotonicClock.ts"
import * as RunningClock from "./RunningClock.ts"

export class WriteDeadline {
  readonly timeoutMillis: number
  private readonly nowMillis: () => number
  private readonly atMillis: number

  constructor(timeoutMillis: number, nowMillis: () => number) {
    this.timeoutMillis = timeoutMillis
    this.nowMillis = nowMillis
    this.atMillis = nowMillis() + timeoutMillis
  }

  remainingMillis(): number {
    return MonotonicClock.remainingMillis(this.atMillis, this.nowMillis())
  }

  /**
   * The failure of a write that was not proposed in time. Its tag makes the clients of every release retry at
   * another node, because a leader whose disk has stalled cannot tell that it was replaced.
   */
  failure(): NotLeader {
    return new NotLeader({
      leader: undefined,
      isLate: true,
      detail: `the write was not applied, because the node was too busy, or its storage too slow, to begin it within ${this.timeoutMillis} ms; try again, and run \`sealog status\` if this lasts`
    })
  }
}

/** The deadline of the write that the current fiber serves. */
export const Current: Context.Reference<WriteDeadline | undefined> = Context.Reference(
  "sealog/WriteDeadline",
  { defaultValue: (): WriteDeadline | undefined => undefined }
)

type AnyFiber = Fiber.Fiber<unknown, unknown>

/** Begins the deadline of a request from another process, whose time goes on while this process is paused. */
export function ofRemote(fiber: AnyFiber, timeoutMillis: number): WriteDeadline {
  const clock = fiber.getRef(Clock.Clock)
  return new WriteDeadline(timeoutMillis, () => MonotonicClock.nowMillisUnsafe(clock))
}

/** Returns the fiber's deadline. Without one, the caller is in this process, and its deadline begins now. */
export function of(fiber: AnyFiber, timeoutMillis: number): WriteDeadline {
  const clock = fiber.getRef(Clock.Clock)
  return (
    fiber.getRef(Current) ??
    new WriteDeadline(timeoutMillis, () => RunningClock.nowMillisUnsafe(clock))
  )
}

/** Gives a write its deadline, unless it has one. */
export const within = <A, E, R>(
  timeoutMillis: number,
  write: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  Effect.withFiber((fiber) =>
    fiber.getRef(Current) === undefined
      ? Effect.provideService(write, Current, of(fiber, timeoutMillis))
      : write
  )

/** Ends a wait before the proposal at the deadline, if the fiber has one. */
export const limit = <A, E, R>(wait: Effect.Effect<A, E, R>): Effect.Effect<A, E | NotLeader, R> =>
  Effect.withFiber((fiber) => {
    const deadline = fiber.getRef(Current)
    if (deadline === undefined) return wait
    return RunningClock.timeoutOrElse(wait, {
      duration: deadline.remainingMillis(),
      orElse: () => Effect.fail(deadline.failure())
    })
  })
