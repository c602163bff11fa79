/** SPEC §16: a member behind a slow link catches up after one snapshot. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { LogIndex, MemberId } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as Compaction from "../../../../src/domain/replication/log/Compaction.ts"
import type { Status } from "../../../../src/domain/replication/raft/Status.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as CatchUpHold from "../../../../src/layers/replication/engine/CatchUpHold.ts"
import { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { LogCompaction } from "../../../../src/services/replication/LogCompaction.ts"
import { FreeSpace } from "../../../../src/services/storage/FreeSpace.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { put } from "../../../support/NodeCalls.ts"

it.effect(
  "the leader delays log compaction during a slow snapshot transfer, so that the follower needs only one snapshot, and compacts afterwards",
  () =>
    Effect.gen(function* () {
      const settings = { compactionEntries: 10, compactionTailEntries: 3 }
      const {
        at,
        cluster,
        followers: [slow],
        leader,
        stop
      } = yield* elected({ settings })
      yield* inTime(stop(slow))
      yield* start(at(leader, Effect.forever(Effect.andThen(put("k", "v"), Effect.sleep(50)))))
      yield* inTime(Effect.sleep(2_000))
      const snapshots = new Set<number>()
      cluster.network.piece = ({ snapshot }) => {
        snapshots.add(snapshot.index)
        return Effect.sleep(1_500)
      }
      yield* inTime(cluster.start(slow))
      const log = () => cluster.engine(leader).status()
      yield* until(() => cluster.applier(slow).position.index >= log().commit - 1)
      expect(snapshots.size).toBe(1)
      yield* until(() => log().lastIndex - log().firstIndex <= settings.compactionEntries)
    })
)

it("compaction keeps the log entries that a slow member needs only until the log exceeds `bytesMax`", () => {
  const limits = { entriesMax: 10, bytesMax: 1_000, tailEntries: 3 }
  const [held, last] = [50, 100] as [LogIndex, LogIndex]
  const through = (first: number, bytes: number) =>
    Compaction.through({ first: first as LogIndex, last, bytes, held }, last, limits)
  expect([through(1, 1_000), through(1, 1_001), through(51, 1_001)]).toEqual([undefined, 50, 97])
})

it.effect.each([
  { freeBytes: 10_000, spareBytes: 1_000 },
  { freeBytes: 600, spareBytes: 100 },
  { freeBytes: 150, spareBytes: 0 }
])(
  "with $freeBytes free bytes, a hold lets the log of a state of 1,000 bytes grow by $spareBytes",
  ({ freeBytes, spareBytes }) =>
    Effect.gen(function* () {
      const granted: Array<number> = []
      const hold = (_: LogIndex, bytes: number) => Effect.sync(() => granted.push(bytes))
      const holdFor = yield* CatchUpHold.make(() => ({}) as never).pipe(
        Effect.provideService(LogCompaction, { hold } as never),
        Effect.provideService(DamageMark, { unlessDamaged: () => 1_000 } as never),
        Effect.provideService(FreeSpace, { freeBytes: () => freeBytes } as never),
        Effect.provideService(NodeConfig, { freeBytesMin: 100 } as never),
        Effect.provideService(StateStore, {} as never)
      )
      yield* Effect.andThen(holdFor(2 as MemberId, 1 as LogIndex), Effect.fail("cut")).pipe(
        Effect.scoped,
        Effect.ignore
      )
      expect(granted).toEqual([spareBytes])
    })
)

const largestEntrySeconds = Math.ceil(
  Limits.entryDataBytesMax / Limits.linkBytesPerMilliMin / 1_000
)

it.effect.each([
  ["lasts while the largest entry crosses the slowest link", 0, largestEntrySeconds, 1],
  ["lasts while a member catches up for two hours", 1, 7_200, 1],
  ["ends if the member acknowledges nothing", 0, 3 * largestEntrySeconds, 0],
  ["ends if the member never catches up", 1, 4 * 3_600, 0]
] as const)("the hold after a snapshot %s", ([, entriesPerPoll, seconds, expectedCount]) =>
  Effect.gen(function* () {
    const peer = 2 as MemberId
    let [match, holdCount] = [0, 0]
    const status = () => {
      match += entriesPerPoll
      return { commit: 1e9, progress: new Map([[peer, { match }]]) } as unknown as Status
    }
    const hold = () =>
      Effect.acquireRelease(
        Effect.sync(() => void holdCount++),
        () => Effect.sync(() => holdCount--)
      )
    const parts = Layer.mergeAll(
      Layer.succeed(LogCompaction, { hold } as never),
      Layer.succeed(DamageMark, { unlessDamaged: () => 0 } as never),
      Layer.succeed(FreeSpace, { freeBytes: () => 0 } as never),
      Layer.succeed(StateStore, {} as never),
      NodeConfigLive.layer()
    )
    const holdFor = yield* Effect.provide(CatchUpHold.make(status), parts)
    yield* Effect.scoped(holdFor(peer, 1 as LogIndex))
    yield* TestClock.adjust(seconds * 1_000)
    expect(holdCount).toBe(expectedCount)
  })
)
