/**
 * Keeps the log entries that a member needs after a snapshot (SPEC §16). Without them, a member behind a slow
 * link would need the next snapshot as soon as the last one has arrived.
 *
 * If the link is faster than the writes, those entries are smaller than the snapshot. So the log may grow by
 * the size of the state, if the disk has plenty of room.
 * Proof: `test/layers/replication/engine/CatchUpHold.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { LogIndex, MemberId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { Status } from "../../../domain/replication/raft/Status.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"

const pollMillis = 1_000
/** Returns how many polls pass while `bytes` cross the slowest link. */
const pollsOf = (bytes: number): number => bytes / Limits.linkBytesPerMilliMin / pollMillis
/** The hold ends after this many polls without progress. Two followers may each receive the largest entry. */
const idlePollsMax = pollsOf(2 * Limits.entryDataBytesMax)

/** Holds the entries after `index` for a transfer's scope. If that scope succeeds, the hold lasts longer. */
export type CatchUpHold = (
  peer: MemberId,
  index: LogIndex
) => Effect.Effect<void, never, Scope.Scope>

export const make = Effect.fnUntraced(function* (status: () => Status) {
  const { hold } = yield* LogCompaction
  const mark = yield* DamageMark
  const space = yield* FreeSpace
  const store = yield* StateStore
  const { compactionBytes, freeBytesMin } = yield* NodeConfig
  const engineScope = yield* Effect.scope
  const spareBytes = (): number => {
    const stateBytes = mark.unlessDamaged(() => store.sizeOf().usedBytes) ?? 0
    return Math.min(stateBytes, Math.max(0, space.freeBytes() - 2 * freeBytesMin) / 4)
  }
  /** A member has caught up once it has everything that was committed at the previous poll. */
  const caughtUp = Effect.fnUntraced(function* (peer: MemberId) {
    // By then, the member has received more than the log may hold.
    const pollsMax = idlePollsMax + pollsOf(compactionBytes + spareBytes())
    let idleCount = 0
    for (let count = 0; count < pollsMax && idleCount < idlePollsMax; count++) {
      const before = status()
      yield* Effect.sleep(pollMillis)
      const match = status().progress.get(peer)?.match
      if (match === undefined || match >= before.commit) return
      idleCount = match === before.progress.get(peer)?.match ? idleCount + 1 : 0
    }
  })
  const holdFor: CatchUpHold = Effect.fnUntraced(function* (peer, index) {
    const scope = yield* Effect.acquireRelease(Scope.fork(engineScope), (scope, exit) => {
      const release = Scope.close(scope, Exit.void)
      return Exit.isFailure(exit)
        ? release
        : Effect.forkIn(Effect.andThen(caughtUp(peer), release), engineScope)
    })
    yield* Scope.provide(hold(index, spareBytes()), scope)
  })
  return holdFor
})
