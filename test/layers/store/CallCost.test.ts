/**
 * SPEC §8: the cost of a call follows what it touches, and not what lies beside it.
 *
 * Each call runs on LMDB beside N and 10 N unrelated rows of every kind. It must read or skip the same
 * number of rows both times, unless it states an exception.
 */
import { describe, expect, it, onTestFinished, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { CheckedReader } from "../../../src/domain/encryption/names/CheckedReader.ts"
import { SealedReader } from "../../../src/domain/encryption/names/SealedReader.ts"
import { LeaseId, NodeName, type Pin, type Revision } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Owner from "../../../src/domain/membership/grants/Owner.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import { Changes } from "../../../src/domain/storage/Changes.ts"
import { SortedMap } from "../../../src/domain/storage/SortedMap.ts"
import * as LeaseTable from "../../../src/domain/store/lease/LeaseTable.ts"
import * as SessionTable from "../../../src/domain/store/session/SessionTable.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation, KvSpan } from "../../../src/layers/library/values/KvParts.ts"
import { groupId } from "../../../src/layers/node/Node.ts"
import { WriteBehind } from "../../../src/layers/storage/StateWriteBehind.ts"
import { Elections } from "../../../src/services/library/Elections.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KeyExpiry } from "../../../src/services/store/KeyExpiry.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { lmdbNode } from "../../support/LmdbNode.ts"
import { kek } from "../../support/MemoryNode.ts"
import { enableStorage, ready, text } from "../../support/NodeCalls.ts"

const day = 24 * 3_600_000
const startMillis = 1_800_000_000_000
const pin = "a client" as Pin
const ownId = (name: string) => Owner.idOf(pin, "test", name)
const ownLease = (name: string) => LeaseId.make(ownId(name))
const sessionId = ownId("session") as SessionId

const grant = (leaseId: LeaseId) => Leases.use(({ grant }) => grant({ leaseId, ttlMillis: day }))
const revoke = (leaseId: LeaseId) => Leases.use(({ revoke }) => revoke(leaseId))
const range = (prefix: string, options: object = {}) =>
  KvStore.use(({ range }) => range({ span: KvSpan.prefix(prefix), limit: 1, ...options }))
const putOnce = (sequence: number) =>
  KvStore.use(({ put }) => put(text("m/once"), text("v"), { session: { sessionId, sequence } }))
const revision = Effect.map(AppliedState, (applied) => applied.revision)
const firstChange = (prefix: string, from: number) =>
  Watch.use(({ changes }) =>
    Stream.runHead(changes({ span: KvSpan.prefix(prefix), from: from as Revision }))
  )
/** Makes a watch read the stored history. */
const emptyFeed = Effect.map(AppliedState, ({ feed, revision }) =>
  feed.restart((revision + 1) as Revision)
)
/** A lock is released in the background. The next entry follows that release. */
const andRelease = <A, E, R>(holding: Effect.Effect<A, E, R>) =>
  Effect.andThen(holding, Effect.andThen(Effect.yieldNow, Kv.put("m/after", "v")))

/** The most rows that a call may read or skip, beside `count` neighbours of each kind. */
interface Exception {
  readonly reason: string
  readonly rowsMax: (count: number) => number
}

const firstPass: Exception = {
  reason: "the first read passes the deleted rows that are still on disk, and notes their gap",
  rowsMax: (count) => 2 * count + 16
}

type Call = readonly [name: string, call: Effect.Effect<unknown, unknown, unknown>, Exception?]

/** In order. The calls' own keys begin with `m/`, and the neighbours lie on both sides. */
const calls: ReadonlyArray<Call> = [
  ["the first get, which looks up the earliest deadline", Kv.get("m/a"), firstPass],
  ["a put of a new key", Kv.put("m/new", "v")],
  ["a put of an existing key", Kv.put("m/a", "w")],
  ["a get", Kv.get("m/a")],
  ["a get of a missing key", Kv.get("m/missing")],
  ["a frame of gets", KvStore.use(({ together }) => together!.getAll([text("m/a")], {}))],
  ["a delete", Kv.delete("m/new")],
  ["a query", Kv.txn({ compares: [KvCompare.exists("m/a")], onSuccess: [KvOperation.get("m/b")] })],
  [
    "a transaction",
    Kv.txn({
      compares: [KvCompare.exists("m/a")],
      onSuccess: [KvOperation.get("m/a"), KvOperation.put("m/b", "w"), KvOperation.delete("m/c")]
    })
  ],
  ["a page", range("m/", { limit: 100, withExpiry: true })],
  ["a page in reverse", range("m/", { limit: 100, reverse: true })],
  ["an empty page", range("m/missing")],
  ["a count", Kv.count({ prefix: "m/" })],
  ["a delete of a range", Kv.deleteRange({ prefix: "m/d" })],
  ["the first read of a queue's head", range("z/"), firstPass],
  ["the next read of that head", range("z/")],
  ["a pop of that head", Effect.andThen(Kv.delete("z/~1"), range("z/"))],
  ["the first read of a list's newest key", range("a/", { reverse: true }), firstPass],
  ["the next read of that key", range("a/", { reverse: true })],

  ["a put with a lifetime", Kv.put("m/token", "v", { ttl: 2 * day })],
  ["a renewal of that lifetime", Kv.put("m/token", "v", { ttl: 3 * day })],
  ["a get after that renewal", Kv.get("m/token")],
  [
    "the expiry of a key",
    Coordinator.use(({ expire }) =>
      expire([{ key: text("m/token"), expiresAt: startMillis + 3 * day }])
    )
  ],
  [
    "a get of an overdue key",
    Effect.andThen(
      Kv.put("m/old", "v", { expiresAt: startMillis - day }),
      Effect.eventually(Kv.get("m/old"))
    )
  ],

  ["a grant of a lease", grant(ownLease("new"))],
  ["a put under a lease", Kv.put("m/leased", "v", { lease: ownLease("new") })],
  ["a move to another lease", Kv.put("m/leased", "v", { lease: ownLease("old") })],
  ["a renewal of a lease", Leases.use(({ keepAlive }) => keepAlive(ownLease("old")))],
  [
    "a client's list of its leases",
    Effect.provideService(
      Leases.use(({ list }) => list),
      RequestCaller,
      { _tag: "Client", pin }
    )
  ],
  [
    "an administrator's list of leases",
    Leases.use(({ list }) => list),
    {
      reason: "it returns every lease, as the leader's reload of its timers does",
      rowsMax: (count) => 3 * count
    }
  ],
  [
    "the search for a revoked client's leases and sessions",
    Effect.map(StateStore, ({ reader }) => [
      LeaseTable.ownedBy(reader, groupId, pin),
      SessionTable.ownedBy(reader, groupId, Owner.of(pin))
    ])
  ],
  ["the end of a lease without keys", revoke(ownLease("new"))],
  ["the end of a lease with keys", revoke(ownLease("old"))],

  ["a lock", andRelease(Locks.use(({ withLock }) => withLock("m/lock", () => Effect.void)))],
  [
    "a lock if it is available",
    andRelease(
      Locks.use(({ withLockIfAvailable }) => withLockIfAvailable("m/lock", () => Effect.void))
    )
  ],
  [
    "a campaign",
    andRelease(Elections.use(({ campaign }) => campaign("m/vote", "me", () => Effect.void)))
  ],
  ["the leader of an election", Elections.use(({ leader }) => leader("m/vote"))],
  [
    "a lock whose name is the prefix of other keys",
    andRelease(Locks.use(({ withLock }) => withLock("z", () => Effect.void))),
    {
      reason: "its line is the prefix `name/`, which it reads whole",
      rowsMax: (count) => 4 * count + 64
    }
  ],

  ["the opening of a session", KvStore.use(({ openSession }) => openSession(sessionId))],
  ["a write in a session", putOnce(1)],
  ["a repeat of that write", putOnce(1)],
  ["the end of a session", KvStore.use(({ closeSession }) => closeSession(sessionId))],
  [
    "the first write in a session that has ended",
    Effect.flip(putOnce(2)),
    {
      reason: "a node counts its sessions once, to tell an ended session from a lost record",
      rowsMax: (count) => 3 * count
    }
  ],
  ["the next such write", Effect.flip(putOnce(3))],

  ["a resize of the history", Watch.use(({ keep }) => keep({ bytes: Limits.historyBytesMin }))],
  [
    "a watch of the latest change",
    Effect.flatMap(Kv.put("m/a", "x"), ({ revision }) => firstChange("m/", revision))
  ],
  [
    "a watch from the past",
    Effect.andThen(emptyFeed, firstChange("m/", 1)),
    {
      reason:
        "the history is ordered by revision, so a page reads 512 changes, whatever their keys",
      rowsMax: () => 3 * (512 + 256 + Limits.transactionOperationsMax)
    }
  ],
  [
    "a raise of the revision",
    Effect.flatMap(revision, (now) => KvStore.use(({ raiseRevision }) => raiseRevision!(now + 10)))
  ],
  [
    "turning the history off",
    Coordinator.use(({ keepHistory }) => keepHistory(0)),
    {
      reason: "an entry that finds the history too large trims up to 2,048 of its rows",
      rowsMax: () => 2 * (2_048 + 256)
    }
  ]
]

const all = <A, E, R>(count: number, each: (at: number) => Effect.Effect<A, E, R>) =>
  Effect.all(
    Array.from({ length: count }, (_, at) => each(at)),
    { concurrency: "unbounded", discard: true }
  )
/** Half of these ids sort before the client's ids, and half behind them. */
const otherId = (at: number) => (at % 2 ? "f" : "0").repeat(16) + at.toString(16).padStart(16, "0")

const addNeighbours = (count: number) =>
  all(count, (at) =>
    Effect.all([
      Kv.put(`a/${at}`, "v", { ttl: day }),
      Effect.andThen(
        grant(LeaseId.make(otherId(at))),
        Kv.put(`z/${at}`, "v", { lease: LeaseId.make(otherId(at)) })
      ),
      KvStore.use(({ openSession }) => openSession(otherId(at) as SessionId))
    ])
  )
const deleteNeighbours = (count: number) =>
  all(count, (at) =>
    Effect.all([
      Kv.delete(`a/${at}`),
      revoke(LeaseId.make(otherId(at))),
      KvStore.use(({ closeSession }) => closeSession(otherId(at) as SessionId))
    ])
  )
const flush = StateStore.use(({ flush }) => flush)

const scenes = {
  "live and flushed": [addNeighbours, () => flush],
  "live and unflushed": [addNeighbours],
  "just deleted, and still on disk": [addNeighbours, () => flush, deleteNeighbours],
  "just deleted, and never flushed": [addNeighbours, deleteNeighbours],
  "deleted and flushed": [addNeighbours, () => flush, deleteNeighbours, () => flush]
}

/** Counts the rows that the file returns, and the unflushed changes that a read finds or walks over. */
function countRows() {
  const counter = { rows: 0, bytes: 0 }
  for (const { prototype } of [CheckedReader, SealedReader]) {
    const { get, range } = prototype
    vi.spyOn(prototype, "get").mockImplementation(function (this: never, ...query) {
      counter.rows += 1
      return get.apply(this, query)
    })
    vi.spyOn(prototype, "range").mockImplementation(function (this: never, ...query) {
      const rows = range.apply(this, query)
      counter.rows += rows.length
      for (const { value } of rows) counter.bytes += value.length
      return rows
    })
  }
  const { find } = Changes.prototype
  vi.spyOn(Changes.prototype, "find").mockImplementation(function (this: never, ...query) {
    const change = find.apply(this, query)
    if (change !== undefined) counter.rows += 1
    return change
  })
  const { within } = SortedMap.prototype
  vi.spyOn(SortedMap.prototype, "within").mockImplementation(function* (this: never, ...query) {
    for (const entry of within.apply(this, query)) {
      counter.rows += 1
      yield entry
    }
  })
  // Only the scene decides when the state is flushed.
  vi.spyOn(WriteBehind.prototype, "scheduleWrite").mockImplementation(() => {})
  onTestFinished(() => void vi.restoreAllMocks())
  return counter
}

/** The test's clock stands still, so no background task reads meanwhile. */
const onNode = Effect.fnUntraced(function* <A, E>(
  isSealed: boolean,
  body: Effect.Effect<A, E, unknown>
) {
  yield* TestClock.setTime(startMillis)
  const directory = yield* TemporaryDirectory.make("call-cost")
  const node = Layer.merge(LocksLive.layer(), LocksLive.elections()).pipe(
    Layer.provideMerge(lmdbNode({ directory, nodeName: NodeName.make("n1") })),
    Layer.provide([kek(), Logger.layer([])])
  )
  const setUp = Effect.all([
    ready,
    // The node's front runs this in a whole node. A sole member needs no connection.
    KeyExpiry.use(({ run }) => Effect.forkScoped(run)),
    ClusterAdmin.use(({ raiseLevel }) => raiseLevel),
    isSealed ? enableStorage : Effect.void,
    flush,
    Effect.map(StateStore, (store) => expect(store.names() !== undefined).toBe(isSealed)),
    Watch.use(({ keep }) => keep({})),
    grant(ownLease("old")),
    Kv.put("m/attached", "v", { lease: ownLease("old") }),
    Kv.put("m/kept", "v", { ttl: 10 * day }),
    ...["a/", "a/!", "m/a", "m/b", "m/c", "m/d1", "m/d2", "z/~1", "z/~2", "z/~3"].map((key) =>
      Kv.put(key, "v")
    ),
    flush
  ])
  return yield* Effect.provide(Effect.andThen(setUp, body), node)
}, Effect.scoped)

describe.each(["plaintext", "sealed"])("in a %s state", (format) => {
  it.effect.each(Object.entries(scenes))(
    "no call reads more rows beside ten times as many rows that are %s",
    ([, steps]) =>
      Effect.gen(function* () {
        const counter = countRows()
        const rowsBeside = (count: number) =>
          onNode(
            format === "sealed",
            Effect.gen(function* () {
              for (const step of steps) yield* step(count)
              return yield* Effect.forEach(calls, ([, call]) =>
                Effect.suspend(() => {
                  counter.rows = 0
                  return Effect.map(call, () => counter.rows)
                })
              )
            })
          )
        const [few, many] = [yield* rowsBeside(30), yield* rowsBeside(300)]
        const excesses = calls.flatMap(([name, , exception], at) =>
          many[at]! > (exception?.rowsMax(300) ?? few[at]!)
            ? `${name}: ${few[at]}, then ${many[at]}`
            : []
        )
        expect(excesses).toEqual([])
        expect(few.filter((rows) => rows > 0).length, "reads are counted").toBeGreaterThan(40)
      })
  )
})

it.effect(
  "the first pass over just deleted keys does not read their values from a sealed file",
  () =>
    Effect.gen(function* () {
      const counter = countRows()
      const value = new Uint8Array(10_000)
      yield* onNode(
        true,
        Effect.gen(function* () {
          yield* Effect.andThen(
            all(50, (at) => Kv.put(`z/${at}`, value)),
            flush
          )
          yield* all(50, (at) => Kv.delete(`z/${at}`))
          counter.bytes = 0
          expect((yield* range("z/")).entries).toMatchObject([{ key: text("z/~1") }])
          expect(counter.bytes).toBeLessThan(value.length)
        })
      )
    })
)

// One more exception. The sessions of callers without a grant share no prefix, so only a scan can count them.
it.effect("opening a session reads each other session at most once, when 1,024 are open", () =>
  Effect.gen(function* () {
    const counter = countRows()
    const open = (at: number) =>
      KvStore.use(({ openSession }) => openSession(otherId(at) as SessionId))
    const { ownedSessionsMax } = Limits
    yield* onNode(
      false,
      Effect.gen(function* () {
        yield* Effect.andThen(all(ownedSessionsMax, open), flush)
        counter.rows = 0
        expect((yield* Effect.flip(open(ownedSessionsMax)))._tag).toBe("TooManySessions")
        expect(counter.rows).toBeLessThan(ownedSessionsMax + 16)
      })
    )
  })
)
