/** SPEC §9: a read waits for few operations, however many of them other clients have asked for. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { LeaseId } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as KvFrame from "../../../src/domain/server/api/KvFrame.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation } from "../../../src/layers/library/values/KvParts.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { settled, start } from "../../support/Fibers.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { entriesOf, get, put, ready, text } from "../../support/NodeCalls.ts"

const listOf = <A>(count: number, each: (at: number) => A) =>
  Array.from({ length: count }, (_, at) => each(at))
const atOnce = <A, E, R>(count: number, each: (at: number) => Effect.Effect<A, E, R>) =>
  Effect.all(listOf(count, each), { concurrency: "unbounded" })
const idOf = (at: number) => LeaseId.make(at.toString(16).padStart(32, "0"))
const grant = (at: number, ttlMillis = 3_600_000) =>
  Leases.use(({ grant }) => grant({ leaseId: idOf(at), ttlMillis }))
const revoke = (at: number) => Leases.use(({ revoke }) => revoke(idOf(at)))
const putsOf = (name: string, lease?: LeaseId) =>
  listOf(128, (at) => KvOperation.put(`${name}/${at}`, "v", { lease }))
const putMany = (name: string, lease?: LeaseId) => Kv.txn({ onSuccess: putsOf(name, lease) })
const putLarge = Kv.put("large", new Uint8Array(Limits.valueBytesMax))

const setUp = Effect.gen(function* () {
  const { cluster, leader } = yield* elected({ settings: { proposalTimeoutMillis: 60_000 } })
  const on = <A, E, R>(effect: Effect.Effect<A, E, R>) => cluster.on(leader, effect)
  yield* inTime(on(ClusterAdmin.use(({ raiseLevel }) => raiseLevel)))
  const { depths } = Context.get(cluster.services(leader), Telemetry)
  const lastIndex = () => cluster.engine(leader).status().lastIndex
  /** Starts the calls while no follower answers, and counts what the leader appends meanwhile. */
  const hold = Effect.fnUntraced(function* <A, E, R>(calls: Effect.Effect<A, E, R>) {
    const before = lastIndex()
    cluster.network.fate = () => [200]
    const burst = yield* start(on(calls))
    for (let count = -1; count !== lastIndex(); yield* settled) count = lastIndex()
    return { burst, entryCount: lastIndex() - before, queuedCount: depths.pendingCount() }
  })
  return { cluster, hold, lastIndex, leader, on }
})

const bursts = {
  "transactions of 128 puts": {
    calls: atOnce(40, (at) => putMany(`t${at}`)),
    appended: { entryCount: 3, queuedCount: 40 - 3 * 8 }
  },
  "such transactions in one frame": {
    calls: KvStore.use(({ together }) =>
      together!.writeAll(
        listOf(40, (at) => {
          const command = {
            _tag: "Txn",
            compares: [],
            onSuccess: putsOf(`t${at}`),
            onFailure: []
          } as const
          return { command, content: KvFrame.contentOf(command), session: undefined }
        })
      )
    ),
    appended: { entryCount: 3, queuedCount: 40 - 3 * 8 }
  },
  "revocations of leases with 640 keys": {
    before: atOnce(7, (at) =>
      Effect.andThen(
        grant(at),
        atOnce(5, (part) => putMany(`${at}/${part}`, idOf(at)))
      )
    ),
    calls: atOnce(7, revoke),
    appended: { entryCount: 5, queuedCount: 2 }
  },
  "transactions that get a large value": {
    before: putLarge,
    calls: atOnce(40, () =>
      Kv.txn({ onSuccess: [KvOperation.get("large"), KvOperation.put("a", "v")] })
    ),
    appended: { entryCount: 4, queuedCount: 40 - 4 * 7 }
  },
  "transactions that compare a large value": {
    before: putLarge,
    calls: atOnce(40, () =>
      Kv.txn({
        compares: [KvCompare.value("large", "notEqual", "v")],
        onSuccess: [KvOperation.put("a", "v")]
      })
    ),
    appended: { entryCount: 4, queuedCount: 40 - 4 * 7 }
  },
  "deletions of 1,024 expired keys": {
    calls: atOnce(5, () =>
      Coordinator.use(({ expire }) =>
        expire(listOf(Limits.expiryKeysMax, (at) => ({ key: text(`${at}`), expiresAt: 1 })))
      )
    ),
    appended: { entryCount: 3, queuedCount: 2 }
  },
  "ends of 64 sessions": {
    calls: atOnce(5, () =>
      Coordinator.use(({ expireSessions }) =>
        expireSessions(
          listOf(64, (at) => ({ sessionId: idOf(at) as string as SessionId, lastIndex: 1 }))
        )
      )
    ),
    appended: { entryCount: 3, queuedCount: 2 }
  }
}

it.effect.each(Object.entries(bursts))(
  "a burst of %s stays in the queue while three sync groups of operations are unapplied",
  ([, { appended, calls, ...rest }]) =>
    Effect.gen(function* () {
      const { hold, on } = yield* setUp
      if ("before" in rest) yield* inTime(on(rest.before))
      const { burst, ...counts } = yield* hold(calls)
      expect(counts).toEqual(appended)
      yield* inTime(Fiber.join(burst))
    })
)

it.effect("light requests never wait for earlier entries to be applied", () =>
  Effect.gen(function* () {
    const { hold, on } = yield* setUp
    yield* inTime(on(Effect.andThen(Kv.put("small", "v"), atOnce(100, grant))))
    const swap = Kv.txn({ onSuccess: [KvOperation.get("small"), KvOperation.put("b", "w")] })
    const calls = [
      atOnce(100, revoke),
      atOnce(200, () => swap),
      atOnce(2_000, () => Kv.put("a", "v"))
    ]
    const { burst, queuedCount } = yield* hold(Effect.all(calls, { concurrency: "unbounded" }))
    expect(queuedCount).toBe(0)
    yield* inTime(Fiber.join(burst))
  })
)

it.effect(
  "the entries of an ended term do not hold up the queue, even if their fate stays unknown",
  () =>
    Effect.gen(function* () {
      const { cluster, leader, on } = yield* setUp
      const { depths } = Context.get(cluster.services(leader), Telemetry)
      cluster.network.fate = () => []
      yield* start(on(atOnce(40, (at) => Effect.ignore(putMany(`t${at}`)))))
      yield* until(() => depths.pendingCount() === 40 - 3 * 8)
      yield* until(() => cluster.engine(leader).status().role !== "Leader")
      yield* settled
      expect(depths.pendingCount()).toBe(0)
    })
)

it.effect("refused entries do not hold up the queue", () =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected({ settings: { uncommittedBytesMax: 100 } })
    cluster.network.fate = () => [200]
    yield* start(
      cluster.on(
        leader,
        atOnce(40, (at) => Effect.ignore(putMany(`t${at}`)))
      )
    )
    const { counters } = Context.get(cluster.services(leader), Telemetry)
    yield* until(() => counters.proposals.applied > 0)
    yield* inTime(cluster.on(leader, Kv.put("a", "v")))
  })
)

it.effect("an entry ends at most 1,024 expired leases, even if they have no keys", () =>
  Effect.gen(function* () {
    const { cluster, leader, on } = yield* setUp
    const coordinator = Context.get(cluster.services(leader), Coordinator)
    const { endLeases } = coordinator
    const sizes: Array<number> = []
    Object.assign(coordinator, {
      endLeases: (...call: Parameters<typeof endLeases>) => {
        sizes.push(call[0].length)
        return endLeases(...call)
      }
    })
    yield* inTime(on(atOnce(1_100, (at) => grant(at, 3_000))))
    yield* until(() => sizes.reduce((sum, size) => sum + size, 0) === 1_100)
    expect(Math.max(...sizes)).toBe(Limits.syncOperationsMax)
  })
)

it.effect(
  "embedded callers that read and write in turn need at most two entries for each turn",
  () =>
    Effect.gen(function* () {
      yield* ready
      const before = (yield* entriesOf).length
      yield* atOnce(16, (at) =>
        Effect.all(listOf(40, () => Effect.andThen(get(`k${at}`), put(`k${at}`, "v"))))
      )
      expect((yield* entriesOf).length - before).toBeLessThanOrEqual(2 * 40)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)
