/**
 * Implements `AdminLock` as a lock in this process.
 *
 * In one synchronous step, a fiber checks that the lock is free and takes it. So the lock has at most one
 * holder. Releasing the lock only wakes the waiting fibers, which then try again. The lock is not handed
 * directly to a waiting fiber: that fiber might just have been interrupted, and would never release the lock.
 * Proof: `test/layers/membership/AdminLock.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import { AdminLock, type Turn, type TurnHolder } from "../../services/membership/AdminLock.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

const make = Effect.gen(function* () {
  const { proposalTimeoutMillis } = yield* NodeConfig
  const isFree = Latch.makeUnsafe(true)
  let holder: TurnHolder | undefined

  const begin = (taker: TurnHolder): Turn => {
    holder = taker
    isFree.closeUnsafe()
    let count = 0
    const keep = () => {
      count += 1
      let isKept = true
      return () => {
        if (!isKept) return
        isKept = false
        count -= 1
        if (count > 0) return
        holder = undefined
        isFree.openUnsafe()
      }
    }
    return { keep, end: keep() }
  }
  const take = Effect.fnUntraced(function* (taker: TurnHolder) {
    const deadline = (yield* RunningClock.nowMillis) + proposalTimeoutMillis
    while (holder !== undefined) {
      const remainingMillis = MonotonicClock.remainingMillis(
        deadline,
        yield* RunningClock.nowMillis
      )
      const isSecondCutover = taker === "cutover" && holder === "cutover"
      if (remainingMillis === 0 || isSecondCutover) return yield* refusalOf(holder)
      yield* Effect.interruptible(Effect.timeoutOption(isFree.await, remainingMillis))
    }
    return begin(taker)
  })
  return AdminLock.of({ take })
})

const refusalOf = (holder: TurnHolder) =>
  holder === "membership" ? new MembershipChangeInProgress({}) : new CutoverInFlight({})

export const layer: Layer.Layer<AdminLock, never, NodeConfig> = Layer.effect(AdminLock, make)
