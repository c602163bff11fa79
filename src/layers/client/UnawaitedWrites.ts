/**
 * Tracks a client's abandoned writes until they are answered or revoked (SPEC §23). A client has several
 * frames in flight, perhaps to different nodes. So only a known outcome shows that nothing overtakes a write.
 *
 * Proof: `test/layers/library/locks/AbandonedWrites.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { AbandonedWrites } from "../../services/store/KvStore.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

/** With the default settings, a node answers even a forwarded write within this time. */
export const waitMillisMax = 10_000

/** Mutable. */
export class UnawaitedWrites implements AbandonedWrites {
  private readonly ends = new Set<Latch.Latch>()
  private readonly below: AbandonedWrites | undefined

  /** `below` belongs to the store that sends these writes. A write moves there if it is interrupted. */
  constructor(below?: AbandonedWrites) {
    this.below = below
  }

  get isAnyInFlight(): boolean {
    return this.ends.size > 0 || this.below?.isAnyInFlight === true
  }

  /** Adds a write. Call the returned function once the write is answered, or will not be sent. */
  add(): () => void {
    const end = Latch.makeUnsafe()
    this.ends.add(end)
    return () => {
      this.ends.delete(end)
      end.openUnsafe()
    }
  }

  /** Ends every wait, because a closed client receives no answers. */
  close(): void {
    for (const end of this.ends) end.openUnsafe()
    this.ends.clear()
  }

  /** Forgets the writes that outlast the wait, so that they do not delay every later release too. */
  readonly awaitOrder: Effect.Effect<void> = Effect.suspend(() => {
    const ends = [...this.ends]
    const answers = Effect.forEach(ends, (end) => end.await, { discard: true })
    const wait = Effect.andThen(answers, this.below?.awaitOrder ?? Effect.void)
    const forget = Effect.sync(() => {
      for (const end of ends) this.ends.delete(end)
    })
    return Effect.andThen(RunningClock.timeoutOption(wait, waitMillisMax), forget)
  })
}
