/**
 * The clients that compete for one lock through `Locks.withLock`, and record when they held it.
 *
 * They all run in this process, which is never paused, so a holder learns in time that it has lost the lock.
 * The end of every turn is recorded, even if the turn is interrupted.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import { LockLost } from "../../src/domain/store/lease/Errors.ts"
import * as LocksLive from "../../src/layers/library/locks/LocksLive.ts"
import { Locks } from "../../src/services/library/Locks.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import * as ServiceClient from "./ServiceClient.ts"
import { lockName, type Turn } from "./Witnessed.ts"

export interface Options {
  readonly numbers: SeededNumbers
  readonly endpoints: () => ReadonlyArray<Endpoint.Endpoint>
}

export const holderCount = 3
/** How long a silent holder keeps the lock. Many faults last longer. */
const ttlMillis = 1_000
/** After this many turns the client is recreated. */
const turnsPerClient = 8
const useMillisMax = 60
/** This turn of each client is long enough to overlap a fault. The other turns are short. */
const longTurn = 6
const longUseMillis = 1_500
const refusedPauseMillis = 50

/** Runs until it is interrupted. */
export const run = (id: number, options: Options, turns: Array<Turn>) =>
  Effect.scoped(program(`taker-${id}`, options, turns)).pipe(
    Effect.catch(() => Effect.sleep(refusedPauseMillis)),
    Effect.forever
  )

const program = Effect.fnUntraced(function* (
  holder: string,
  { endpoints, numbers }: Options,
  turns: Array<Turn>
) {
  const client = yield* ServiceClient.make(endpoints(), ttlMillis)
  const layer = LocksLive.layer({ ttl: ttlMillis })
  const { withLock } = Context.get(yield* Effect.provideContext(Layer.build(layer), client), Locks)
  let count = 0
  const turn = Effect.suspend(() => {
    count += 1
    let record: Turn | undefined
    const useLock = (fencing: number) => {
      const beganAt = performance.now()
      const millis = count === longTurn ? longUseMillis : numbers.below(useMillisMax)
      return Effect.ensuring(
        Effect.sleep(millis),
        Effect.sync(() => {
          record = { holder, fencing, beganAt, endedAt: performance.now(), isLost: false }
          turns.push(record)
        })
      )
    }
    const attempt = withLock(lockName, ({ fencing }) => Effect.suspend(() => useLock(fencing)))
    return Effect.tapError(attempt, (failure) =>
      Effect.sync(() => {
        if (record === undefined || !(failure instanceof LockLost)) return
        turns[turns.indexOf(record)] = { ...record, isLost: true }
      })
    )
  })
  yield* Effect.repeat(turn, { times: turnsPerClient - 1 })
})
