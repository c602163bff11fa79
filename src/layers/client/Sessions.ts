/**
 * The sessions of a client: opened when its writes need one, and one more when those it has are full, up to a
 * bound; closed when the client ends (SPEC §7).
 *
 * An id whose opening was lost is never used: a node that hears of it late would open a session that nobody
 * writes with. What must never happen: a write sent before its session is known to be open, which a late
 * opening could make new and apply twice. Proof: `test/layers/client/Sessions.test.ts`,
 * `test/layers/client/Writes.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import { SessionId } from "../../domain/log/Request.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as Pauses from "./Pauses.ts"
import { openMax, SessionWindow } from "./SessionWindow.ts"
import type { Failed } from "./WriteCall.ts"

/** Each lets 64 writes be under way. */
const sessionsMax = 16
/** After a refusal the sessions that there are have to do for so long. */
const refusedMillis = 10_000
/** How long the end of a client waits until its sessions are closed. */
const closingMillisMax = 1_000

export interface Options<F extends Failed> {
  readonly open: (sessionId: SessionId) => Effect.Effect<void, F>
  readonly close: (sessionId: SessionId) => Effect.Effect<void, unknown>
  readonly deadlineMillis: number
  /** Is opening one repeated, too, where it was refused? */
  readonly isPatient: boolean
  /** Writes may go that could not. */
  readonly opened: () => void
  /** There is none, and none could be opened. */
  readonly refused: (failure: F) => void
}

export const make = Effect.fnUntraced(function* <F extends Failed>(options: Options<F>) {
  const scope = yield* Effect.scope
  const nowMillis = yield* MonotonicClock.now
  const windows = new Set<SessionWindow>()
  let isOpening = false
  let openNextAt = Number.NEGATIVE_INFINITY

  const openOne = Effect.gen(function* () {
    const schedule = yield* Pauses.until(options.deadlineMillis)
    const attempt = Effect.suspend(() => {
      const sessionId = SessionId.make(randomBytes(16).toString("hex"))
      return Effect.as(options.open(sessionId), sessionId)
    })
    const isRepeated = (failure: F) =>
      FailureMeaning.passes(failure) && (options.isPatient || FailureMeaning.isOpen(failure))
    const sessionId = yield* Effect.retry(attempt, { schedule, while: isRepeated })
    windows.add(new SessionWindow(sessionId))
  })
  const opening = Effect.match(openOne, {
    onSuccess: () => options.opened(),
    onFailure: (failure) => {
      openNextAt = nowMillis() + refusedMillis
      if (windows.size === 0) options.refused(failure)
    }
  }).pipe(
    Effect.ensuring(
      Effect.sync(() => {
        isOpening = false
      })
    )
  )
  const open = Effect.suspend(() => {
    const isRefused = windows.size > 0 && nowMillis() < openNextAt
    if (isOpening || isRefused || windows.size === sessionsMax) return Effect.void
    isOpening = true
    return Effect.asVoid(Effect.forkIn(opening, scope))
  })

  yield* Effect.addFinalizer(() =>
    Effect.forEach(windows, ({ sessionId }) => options.close(sessionId), {
      concurrency: "unbounded",
      discard: true
    }).pipe(
      Effect.interruptible,
      Effect.timeoutOption(closingMillisMax),
      // Also where the node is of an earlier release, which does not know the request.
      Effect.ignoreCause
    )
  )
  return {
    /** Of those that have room. */
    windows: windows as Iterable<SessionWindow>,
    /** Opens another one, if there may be one. */
    open,
    /** It has expired. */
    forget: (window: SessionWindow): void => void windows.delete(window)
  }
})

/** Writes that may be under way. */
export const writesMax = sessionsMax * openMax
