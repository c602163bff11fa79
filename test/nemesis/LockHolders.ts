/**
 * Those who take one lock in turn in an episode, as programs do it, and note when they had it.
 *
 * All are in this process, which nobody pauses: so whoever has lost the lock knows it in time. What must
 * never happen: a turn whose end is not noted.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import { LockLost } from "../../src/domain/lease/Errors.ts"
import * as LocksLive from "../../src/layers/locks/LocksLive.ts"
import { Locks } from "../../src/services/locks/Locks.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import * as ServiceClient from "./ServiceClient.ts"
import { lockName, type Turn } from "./Witnessed.ts"

export interface Options {
  readonly numbers: SeededNumbers
  readonly endpoints: () => ReadonlyArray<Endpoint.Endpoint>
}

export const holderCount = 3
/** So long a lock is kept for who is not heard of: many faults are longer. */
const ttlMillis = 1_000
/** Then it is another program. */
const turnsPerClient = 8
const useMillisMax = 60
/** This turn of each program is long enough to meet with a fault; those before it are over sooner. */
const longTurn = 6
const longUseMillis = 1_500
const refusedPauseMillis = 50

/** Goes on until it is interrupted. */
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
    let noted: Turn | undefined
    const used = (fencing: number) => {
      const beganAt = performance.now()
      const millis = count === longTurn ? longUseMillis : numbers.below(useMillisMax)
      return Effect.ensuring(
        Effect.sleep(millis),
        Effect.sync(() => {
          noted = { holder, fencing, beganAt, endedAt: performance.now(), isLost: false }
          turns.push(noted)
        })
      )
    }
    const had = withLock(lockName, ({ fencing }) => Effect.suspend(() => used(fencing)))
    return Effect.tapError(had, (failure) =>
      Effect.sync(() => {
        if (noted === undefined || !(failure instanceof LockLost)) return
        turns[turns.indexOf(noted)] = { ...noted, isLost: true }
      })
    )
  })
  yield* Effect.repeat(turn, { times: turnsPerClient - 1 })
})
