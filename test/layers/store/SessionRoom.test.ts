/** SPEC §7: at a limit of sessions, the leader ends idle sessions of the same owner, and no others. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as TestClock from "effect/testing/TestClock"
import type { Pin } from "../../../src/domain/Ids.ts"
import {
  entrySessionsMax,
  ownedSessionsMax,
  retryMillisDefault,
  sessionsMax
} from "../../../src/domain/Limits.ts"
import * as OwnedSession from "../../../src/domain/membership/access/OwnedSession.ts"
import { SessionId } from "../../../src/domain/replication/log/Request.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Replica } from "../../../src/services/store/Replica.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready, text } from "../../support/NodeCalls.ts"

const pin = "ab".repeat(32) as Pin
/** No two of these ids begin alike. */
const ungranted = (at: number) => SessionId.make(at.toString(16).padStart(16, "0").repeat(2))
const granted = (at: number) => OwnedSession.of({ _tag: "Client", pin }, ungranted(at))
const idsOf = (idOf: typeof granted, length: number) => Array.from({ length }, (_, at) => idOf(at))
const late = 9_999

const open = (id: SessionId) => KvStore.use((store) => store.openSession(id))
const limitOf = (id: SessionId) =>
  Effect.catchTag(open(id), "TooManySessions", (refusal) => Effect.succeed(refusal.sessionsMax))
const endedOf = (ids: ReadonlyArray<SessionId>) =>
  Effect.map(AppliedState, (applied) => ids.filter((id) => applied.session(id) === undefined))

const grant = Effect.gen(function* () {
  yield* ready
  yield* inTime((yield* ClusterAdmin).raiseLevel)
  yield* (yield* Coordinator).changeAccess(
    { _tag: "GrantAccess", grant: { name: "web", role: "write", prefix: text(""), pin } },
    { term: (yield* RaftEngine).status().term }
  )
})
const onNode = () => Effect.provide(memoryNode({ disk: new MemoryDisk() }))

it.effect.each([
  { name: "a client with a grant", own: granted, other: ungranted },
  { name: "the callers without a grant", own: ungranted, other: granted }
])(
  "when the sessions of $name reach their limit, opening another evicts the oldest idle ones, and no session of other clients",
  ({ other, own }) =>
    Effect.gen(function* () {
      yield* grant
      yield* open(other(0))
      const ids = idsOf(own, ownedSessionsMax + 50)
      yield* Effect.forEach(ids.slice(0, -100), open)
      const exits = yield* Effect.forEach(ids.slice(-100), (id) => Effect.exit(open(id)), {
        concurrency: "unbounded"
      })
      expect(exits.filter(Exit.isSuccess)).toHaveLength(50)
      yield* open(own(1))
      yield* open(other(1))

      yield* TestClock.adjust(retryMillisDefault - 1)
      expect(yield* limitOf(own(late))).toBe(ownedSessionsMax)
      const store = yield* KvStore
      yield* store.closeSession(own(ownedSessionsMax - 51))
      yield* open(own(late + 1))
      yield* store.put(text("k"), text("v"), { session: { sessionId: own(0), sequence: 1 } })
      yield* TestClock.adjust(2_000)
      yield* Effect.forEach([own(late), own(late + 2)], open, { concurrency: "unbounded" })
      expect(yield* endedOf([other(0), ...ids.slice(0, 500)])).toEqual(
        ids.slice(1, entrySessionsMax + 1)
      )
    }).pipe(onNode())
)

it.effect(
  "if an earlier release has filled the session table, opening a session evicts only idle sessions of the same client",
  () =>
    Effect.gen(function* () {
      yield* grant
      const ids = idsOf(ungranted, sessionsMax - 1)
      yield* Effect.forEach([...ids, granted(0)], (yield* Coordinator).openSession)
      expect(yield* limitOf(granted(1))).toBe(sessionsMax)
      yield* TestClock.adjust(retryMillisDefault + 2_000)
      yield* open(granted(1))
      expect(yield* endedOf([...ids, granted(0)])).toEqual([granted(0)])
      yield* (yield* Replica).openSession(ungranted(late))
      expect(yield* endedOf(ids)).toHaveLength(sessionsMax - ownedSessionsMax)
    }).pipe(onNode())
)

it.effect(
  "at the session limit, a newly elected leader evicts idle sessions without further waiting when a follower forwards an `openSession`",
  () =>
    Effect.gen(function* () {
      const { at, cluster, crash, followers, leader } = yield* elected()
      const ids = idsOf(ungranted, ownedSessionsMax)
      yield* inTime(at(leader, Effect.forEach(ids, open, { concurrency: "unbounded" })))
      yield* inTime(Effect.sleep(retryMillisDefault + 2_000))
      yield* crash(leader)
      yield* until(() => followers.includes(cluster.readyLeader()!))
      const follower = followers.find((name) => name !== cluster.readyLeader())!
      expect(yield* inTime(at(follower, limitOf(ungranted(late))))).toBeUndefined()
    })
)

it.effect("a node that never runs for long evicts the sessions that are 64 starts old", () =>
  Effect.gen(function* () {
    const disk = new MemoryDisk()
    let seed = 0
    const briefly = <A, E>(use: Effect.Effect<A, E, KvStore>) =>
      Effect.suspend(() =>
        Effect.provide(Effect.andThen(ready, use), memoryNode({ disk, seed: ++seed }))
      )
    const ids = idsOf(ungranted, ownedSessionsMax)
    yield* briefly(Effect.forEach(ids, open, { concurrency: "unbounded" }))
    yield* Effect.replicateEffect(briefly(Effect.void), 62)
    expect(yield* briefly(limitOf(ungranted(late)))).toBe(ownedSessionsMax)
    expect(yield* briefly(limitOf(ungranted(late)))).toBeUndefined()
  })
)
