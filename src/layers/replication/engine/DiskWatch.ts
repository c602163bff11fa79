/**
 * Acts for the engine while a round waits for the disk: gives the leader signs of life, logs a long wait, and
 * wakes the requests that should go to another member. `DiskWait` decides (SPEC §9).
 *
 * Proof: `test/layers/replication/engine/SlowDisks.test.ts`.
 */
import * as Effect from "effect/Effect"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import { type Disk, stalledMillis } from "../../../domain/replication/engine/DiskWait.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Transport } from "../../../services/replication/Transport.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import type { Driver } from "./Driver.ts"

export interface DiskWatch {
  /** Counts `work` as a wait for that disk. `entries` are those that it writes to the log. */
  readonly during: <A, E>(
    disk: Disk,
    work: Effect.Effect<A, E>,
    entries?: ReadonlyArray<Entry>
  ) => Effect.Effect<A, E>
  readonly tick: (nowMillis: number) => void
  /** Returns as soon as this member is left behind. */
  readonly leftBehind: Effect.Effect<Disk>
}

export const make = Effect.fnUntraced(function* (
  raft: Raft,
  { diskWait: wait, received }: Pick<Driver, "diskWait" | "received">
): Effect.fn.Return<DiskWatch, never, RaftLogStore | Telemetry | Transport> {
  const { report } = yield* Telemetry
  const transport = yield* Transport
  const isInDatabase = (yield* RaftLogStore).load !== undefined
  const reports = new LogThrottle()
  const waiters = new Set<(disk: Effect.Effect<Disk>) => void>()
  let firstUnwritten: LogIndex | undefined
  const standing = () => {
    const { commit, id, lastIndex, term } = raft.status()
    return { commit, id, term, unstoredIndex: firstUnwritten ?? Position.after(lastIndex) }
  }
  return {
    during: (disk, work, entries) =>
      Effect.suspend(() => {
        if (disk === "log") firstUnwritten = entries?.[0]?.index
        wait.began(disk)
        return Effect.map(work, (result) => {
          if (disk === "log") firstUnwritten = undefined
          wait.ended(disk)
          return result
        })
      }),
    tick: (nowMillis) => {
      const sign = wait.tick(standing)
      const { leftBehind, longest } = wait
      if (longest === undefined) return
      const { disk, millis } = longest
      if (sign !== undefined && !received.isRolledBack) transport.send([sign])
      const isStalled = millis >= stalledMillis && !(isInDatabase && disk === "log")
      if (isStalled && reports.toReport(nowMillis) !== undefined)
        report({ _tag: "DiskWaitLong", disk, millis })
      if (leftBehind === undefined) return
      for (const resume of [...waiters]) resume(Effect.succeed(leftBehind.disk))
      waiters.clear()
    },
    leftBehind: Effect.callback((resume) => {
      if (wait.leftBehind !== undefined) return resume(Effect.succeed(wait.leftBehind.disk))
      waiters.add(resume)
      return Effect.sync(() => waiters.delete(resume))
    })
  }
})
