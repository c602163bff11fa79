/** Gives a simulated disk a latency, which delays the durable writes of the log, the state and new files. */
import * as Effect from "effect/Effect"
import { type Staging, StateStore } from "../../../src/services/storage/StateStore.ts"
import { type Swap, swap } from "../../support/SwappedLayers.ts"
import type { Sim } from "../Sim.ts"
import type { SimulatedDisk } from "../SimulatedDisk.ts"

/** LMDB syncs the pages of a commit, and then its header. */
export const syncsPerCommit = 2
export const fastSyncMillis = 2

export class MeteredDisk {
  /** A sync takes between half of this time and all of it. */
  syncMillis = fastSyncMillis
  /** A write that begins before this time waits for it. */
  hangsUntilMillis = 0
  private readonly sim: Sim
  private readonly disk: SimulatedDisk

  constructor(sim: Sim, disk: SimulatedDisk) {
    this.sim = sim
    this.disk = disk
    // The log reads this property as a commit begins.
    Object.defineProperty(disk, "logWriteMillis", { get: () => this.commitMillis() })
    const keyFile = disk.keyFile.bind(disk)
    disk.keyFile = () => {
      const { read, replace } = keyFile()
      return { read, replace: (content) => this.delayed(replace(content)) }
    }
  }

  /** Delays the state store of one opening. */
  get swap(): Swap {
    return swap(StateStore, (store) => {
      // `install` knows a staged state by its identity.
      const slowed = (staging: Staging) =>
        Object.assign(staging, { complete: this.delayed(staging.complete) })
      return StateStore.of({
        ...store,
        flush: Effect.suspend(() =>
          this.disk.unflushedCommits > 0 ? this.delayed(store.flush) : store.flush
        ),
        stage: this.delayed(Effect.map(store.stage, slowed)),
        removeOld: this.delayed(store.removeOld)
      })
    })
  }

  private delayed<A, E, R>(write: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> {
    return Effect.suspend(() => Effect.delay(write, this.commitMillis()))
  }

  private commitMillis(): number {
    const { sim } = this
    const hangMillis = Math.max(0, this.hangsUntilMillis - sim.currentTimeMillisUnsafe())
    return hangMillis + Math.ceil((syncsPerCommit * this.syncMillis * (1 + sim.numbers.next())) / 2)
  }
}
