/**
 * The locks of the promise client (SPEC §23). A promise cannot be interrupted. So a function that has begun
 * keeps its lock until it settles, even if its caller has stopped waiting. A write that is pending when its
 * function settles counts as abandoned, because `Promise.race` leaves the losing write running.
 *
 * Proof: `test/layers/client/PromiseClient.test.ts`, `test/layers/locks/AbandonedWrites.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import { LockLost } from "../../domain/lease/Errors.ts"
import type { Held } from "../../services/locks/Locks.ts"
import * as OptionArguments from "../decorators/OptionArguments.ts"
import { RunningCallback } from "./RunningCallback.ts"
import type { UnawaitedWrites } from "./UnawaitedWrites.ts"

/** Identifies calls by their controllers. */
export type OwnLocks = ReadonlyArray<AbortController>

export interface PromiseLocks {
  /** Runs `use` under `withLock`, a method of `Locks`. If `use` throws, the call dies with the same error. */
  readonly call: <A, B>(
    name: string,
    use: (held: Held, signal: AbortSignal) => Promise<A>,
    withLock: (name: string, use: (held: Held) => Effect.Effect<A>) => Effect.Effect<B, Error>
  ) => Effect.Effect<B, Error>
  /** Returns `write`, and notes it for each function that has led to the present call. */
  readonly track: <A>(write: Promise<A>) => Promise<A>
  /** Returns the calls whose functions have led to the present call. */
  readonly ownLocks: () => OwnLocks
  /** Fails every call, and waits until each other running function has settled or has lost its lock. */
  readonly close: (except?: OwnLocks) => Effect.Effect<void>
}

/**
 * `refusal` fails the calls whose function has not begun when the client closes. `unawaited` receives the
 * writes that a function leaves behind.
 */
export function make(
  refusal: Effect.Effect<never, Error>,
  runFork: typeof Effect.runFork,
  unawaited: UnawaitedWrites
): PromiseLocks {
  const closing = Latch.makeUnsafe(false)
  const fibers = new Map<AbortController, Fiber.Fiber<unknown, unknown>>()
  const functions = new RunningCallback<OwnLocks>()
  const ownLocks = () => functions.current ?? []
  const pendingWrites = new WeakMap<AbortController, Set<Promise<unknown>>>()
  const track: PromiseLocks["track"] = (write) => {
    for (const controller of ownLocks()) {
      const writes = pendingWrites.get(controller)?.add(write)
      whenSettled(write, () => writes?.delete(write))
    }
    return write
  }

  const call: PromiseLocks["call"] = (name, use, withLock) => {
    if (typeof use !== "function") {
      throw OptionArguments.refusal("withLock takes a name, a function, and then its options")
    }
    if (closing.isOpen()) return refusal
    const controller = new AbortController()
    const abort = Effect.sync(() => controller.abort())
    const nesting = [...ownLocks(), controller]
    let hasBegun = false
    const locked = withLock(name, (held) =>
      Effect.suspend(() => {
        // The caller is about to interrupt this fiber.
        if (closing.isOpen()) return Effect.never
        hasBegun = true
        const settled = Effect.promise(() =>
          functions.run(nesting, () => use(held, controller.signal))
        )
        const writes = new Set<Promise<unknown>>()
        pendingWrites.set(controller, writes)
        const abandonWrites = Effect.sync(() => {
          for (const write of writes) whenSettled(write, unawaited.add())
        })
        return Effect.ensuring(
          Effect.onInterrupt(settled, () => abort),
          abandonWrites
        )
      })
    )
    const start = Effect.sync(() => {
      const fiber = runFork(Effect.tapError(locked, () => abort))
      fibers.set(controller, fiber)
      fiber.addObserver(() => fibers.delete(controller))
      return fiber
    })
    const failOnClose = Effect.flatMap(closing.await, () =>
      hasBegun ? Effect.fail(new LockLost({ name })) : refusal
    )
    return Effect.acquireUseRelease(
      start,
      (fiber) => Effect.raceFirst(Fiber.join(fiber), failOnClose),
      (fiber) =>
        Effect.sync(() => {
          if (!hasBegun) fiber.interruptUnsafe()
          else if (fiber.pollUnsafe() === undefined) controller.abort()
        })
    )
  }
  const close: PromiseLocks["close"] = (except = []) =>
    Effect.suspend(() => {
      closing.openUnsafe()
      const others = [...fibers].filter(([controller]) => !except.includes(controller))
      return Effect.asVoid(Fiber.awaitAll(others.map(([, fiber]) => fiber)))
    })
  return { call, close, ownLocks, track }
}

const whenSettled = (promise: Promise<unknown>, run: () => void): void =>
  void promise.then(run, run)
