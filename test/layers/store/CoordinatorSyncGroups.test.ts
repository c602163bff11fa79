/** Sync groups of several entries on a real engine, and what can interrupt one (SPEC §9, §12). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { keyIdOf } from "../../../src/domain/encryption/audit/EntrySealing.ts"
import * as EncryptionCommand from "../../../src/domain/encryption/Command.ts"
import type { SessionId } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import type { Entry } from "../../../src/domain/replication/raft/Entry.ts"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { QuiescenceBarrier } from "../../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../src/services/encryption/WrapFlag.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../src/services/replication/Sidecar.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { inState } from "../../simulation/PlantedStores.ts"
import { settled, start } from "../../support/Fibers.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { Gate, gatedNode } from "../../support/GatedLog.ts"
import { inflightCount } from "../../support/HeldEngine.ts"
import {
  cutOver,
  enableStorage,
  entriesOf,
  get,
  put,
  ready,
  text
} from "../../support/NodeCalls.ts"
import type { TestCluster } from "../../support/TestCluster.ts"

const valuesOf = (count: number) => Array.from({ length: count }, (_, at) => `<${at}>`)
const times = (count: number, outcome: string) => Array<string>(count).fill(outcome)

/** Queues `count` puts of one key at once, each for an entry of its own. Returns their outcomes. */
const putApart = Effect.fnUntraced(function* (count: number) {
  const writes = valuesOf(count).map((value) => ({
    content: Command.encode({ _tag: "Put", key: text("key"), value: text(value) }),
    session: undefined
  }))
  const { proposeAll } = yield* Coordinator
  const outcomes = yield* proposeAll(writes, () => ({ answerBytesMax: Limits.batchAnswerBytesMax }))
  return outcomes.map((outcome) => (outcome instanceof Uint8Array ? "applied" : outcome._tag))
})

const plaintextValues = Effect.map(entriesOf, (entries) =>
  entries.flatMap(({ data }) => /key.*(<\d+>)/s.exec(Buffer.from(data).toString())?.[1] ?? [])
)
const lastIndex = Effect.map(RaftEngine, (engine) => engine.status().lastIndex)

/** A request that is settled twice, or never, shows in these counts. */
const expectSettled = Effect.fnUntraced(function* (count: number) {
  const { proposals } = (yield* Telemetry).counters
  expect(Object.values(proposals).reduce((sum, each) => sum + each)).toBe(count)
  expect(yield* inflightCount).toBe(0)
})

interface Parts {
  readonly disk: MemoryDisk
  readonly gate: Gate
  readonly close: Effect.Effect<void>
}

const onOneNode = (
  title: string,
  body: (
    parts: Parts
  ) => Effect.fn.Return<void, unknown, Layer.Success<ReturnType<typeof gatedNode>>>
) =>
  it.effect(title, () =>
    Effect.gen(function* () {
      const scope = yield* Scope.fork(yield* Effect.scope)
      const parts = {
        disk: new MemoryDisk(),
        gate: new Gate(),
        close: Scope.close(scope, Exit.void)
      }
      const node = yield* Layer.buildWithScope(gatedNode(parts), scope)
      yield* Effect.provideContext(
        Effect.andThen(
          ready,
          Effect.gen(() => body(parts))
        ),
        node
      )
    })
  )

/** Starts 20 puts, and returns while the first 16 wait for the disk and the others wait in the queue. */
const holdSyncGroup = Effect.fnUntraced(function* (gate: Gate) {
  yield* settled
  const before = yield* lastIndex
  gate.close()
  const caller = yield* start(putApart(20))
  yield* Effect.andThen(gate.reached, settled)
  expect(yield* lastIndex).toBe(before + 16)
  expect(yield* inflightCount).toBe(20)
  return caller
})

describe("a sync group", () => {
  onOneNode(
    "stores 16 entries with one sync, in the order of their requests",
    function* ({ gate }) {
      const caller = yield* holdSyncGroup(gate)
      gate.openOnce()
      yield* settled
      expect(yield* plaintextValues).toEqual(valuesOf(16))
      gate.openOnce()
      expect(yield* Fiber.join(caller)).toEqual(times(20, "applied"))
      expect(yield* plaintextValues).toEqual(valuesOf(20))
      yield* expectSettled(20)
    }
  )

  onOneNode(
    "can open a session and write in it, and each caller gets its own answer",
    function* ({ gate }) {
      const coordinator = yield* Coordinator
      const sessionId = "ab".repeat(16) as SessionId
      const content = Command.encode({ _tag: "Put", key: text("key"), value: text("once") })
      const write = coordinator.proposeOnce(content, { sessionId, sequence: 1 })
      gate.close()
      yield* Effect.andThen(start(put("a", "1")), gate.reached)
      const before = yield* lastIndex
      const early = yield* start(Effect.flip(write))
      const opening = yield* start(coordinator.openSession(sessionId))
      const late = yield* start(write)
      gate.openOnce()
      yield* settled
      expect(yield* lastIndex).toBe(before + 3)
      gate.open()
      expect((yield* Fiber.join(early))._tag).toBe("SessionUnknown")
      yield* Effect.andThen(Fiber.join(opening), Fiber.join(late))
      expect(yield* get("key")).toBe("once")
    }
  )

  onOneNode("cannot hide a cutover marker among its entries", function* () {
    yield* Effect.andThen(enableStorage, settled)
    const engine = yield* RaftEngine
    const { lastIndex: before, term } = engine.status()
    const raftKeyId = (yield* Sidecar).state().active.raft
    const marker = {
      body: EncryptionCommand.encode({ _tag: "EnableRaftEnvelope", raftKeyId }),
      onEvent: () => {}
    }
    const plain = { ...marker, body: text("plain") }
    const proposal = { ...plain, following: [marker, plain], term, toBeSealed: false }
    expect((yield* Effect.flip(engine.propose(proposal))).message).toContain("proposed alone")
    expect(yield* lastIndex).toBe(before)
  })

  it.effect("that takes three election time-outs to apply does not cost the leader its term", () =>
    Effect.gen(function* () {
      let room: Effect.Effect<void> = Effect.void
      const { stores } = inState(() => ({ room: Effect.suspend(() => room) }))
      const { cluster, leader } = yield* elected({ stores })
      // As with large answers, each entry is a run of its own, and waits for the state's disk.
      room = Effect.sleep(200)
      for (const applier of cluster.openNames.map((name) => cluster.applier(name))) {
        const apply = applier.apply.bind(applier)
        Object.assign(applier, {
          apply: (entries: ReadonlyArray<Entry>) => apply(entries, () => true)
        })
      }
      const { term } = cluster.engine(leader).status()
      expect(yield* inTime(cluster.on(leader, putApart(16)))).toEqual(times(16, "applied"))
      for (const name of cluster.openNames) {
        expect(yield* inTime(cluster.on(name, get("key")))).toBe("<15>")
      }
      expect(cluster.engine(leader).status()).toMatchObject({ role: "Leader", term })
    })
  )
})

describe("in the middle of a sync group", () => {
  it.effect("a cutover waits for the last entry, and no plaintext follows its marker", () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* elected()
      yield* cluster.on(
        leader,
        Effect.gen(function* () {
          const engine = yield* RaftEngine
          const barrier = yield* QuiescenceBarrier
          yield* inTime(Effect.andThen(enableStorage, engine.sealingReady))
          const before = yield* lastIndex
          let storedCount = 0
          limitAppends(cluster, () => before + storedCount)
          const caller = yield* start(putApart(20))
          const cutover = yield* start(cutOver)
          yield* until(() => barrier.state().isClosed)
          expect(yield* putApart(2)).toEqual(times(2, "CutoverInFlight"))
          for (storedCount of [0, 1, 15, 19]) {
            yield* until(() => cluster.applier(leader).position.index === before + storedCount)
            expect(yield* inflightCount).toBe(20 - storedCount)
            expect(engine.markerCounts()).toBe(false)
          }
          storedCount = Number.POSITIVE_INFINITY
          yield* inTime(Fiber.join(cutover))
          expect(yield* Fiber.join(caller)).toEqual(times(20, "applied"))
          expect(yield* inTime(putApart(18))).toEqual(times(18, "applied"))
          const { active, raftEnvelopeCutoverIndex } = (yield* Sidecar).state()
          expect(raftEnvelopeCutoverIndex).toBe(before + 21)
          const later = (yield* entriesOf).slice(raftEnvelopeCutoverIndex)
          expect(later.map(keyIdOf)).toEqual(Array(18).fill(active.raft))
          expect(yield* plaintextValues).toEqual(valuesOf(20))
          expect(yield* get("key", { stale: true })).toBe("<17>")
        })
      )
    })
  )

  it.effect("a leader steps down: the replicated entries are applied, and the others fail", () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* elected({ settings: { proposalTimeoutMillis: 60_000 } })
      const before = yield* cluster.on(leader, lastIndex)
      const id = cluster.memberId(leader)
      limitAppends(cluster, () => before + 2)
      const { fate } = cluster.network
      cluster.network.fate = (message) =>
        message.to === id ? [] : message.from === id ? fate(message) : [0]
      const caller = yield* start(cluster.on(leader, putApart(5)))
      yield* until(() => (cluster.readyLeader() ?? leader) !== leader)
      expect(yield* cluster.on(leader, inflightCount), "the term has ended").toBe(0)
      expect(caller.pollUnsafe(), "the entries may still commit").toBeUndefined()
      cluster.network.fate = () => [0]
      for (const key of ["a", "b"]) yield* inTime(cluster.on(cluster.readyLeader()!, put(key, "1")))
      expect(yield* inTime(Fiber.join(caller))).toEqual([
        ...times(2, "applied"),
        ...times(3, "ProposalSuperseded")
      ])
      expect(yield* cluster.on(leader, plaintextValues)).toEqual(valuesOf(2))
      yield* cluster.on(leader, expectSettled(5))
    })
  )

  onOneNode("the append guard refuses the next sync group whole", function* ({ gate }) {
    const caller = yield* holdSyncGroup(gate)
    yield* Effect.map(WrapFlag, (flag) => flag.set("cutoverProgram"))
    gate.open()
    expect(yield* Fiber.join(caller)).toEqual([
      ...times(16, "applied"),
      ...times(4, "CutoverInFlight")
    ])
    expect(yield* plaintextValues).toEqual(valuesOf(16))
    yield* expectSettled(20)
  })

  it.effect(
    "the limit on uncommitted bytes is reached: the sync group stays whole, and the next is refused",
    () =>
      Effect.gen(function* () {
        const { cluster, leader } = yield* elected({ settings: { uncommittedBytesMax: 100 } })
        cluster.network.fate = () => [20]
        const caller = yield* start(cluster.on(leader, putApart(20)))
        yield* settled
        expect(yield* cluster.on(leader, inflightCount)).toBe(16)
        expect(yield* inTime(Fiber.join(caller))).toEqual([
          ...times(16, "applied"),
          ...times(4, "TooManyProposals")
        ])
        expect(yield* cluster.on(leader, plaintextValues)).toEqual(valuesOf(16))
        yield* cluster.on(leader, expectSettled(20))
      })
  )

  onOneNode("the disk refuses the write: each request fails once", function* ({ disk, gate }) {
    const caller = yield* holdSyncGroup(gate)
    disk.nextLogFault = new Error("no space left")
    gate.open()
    expect(yield* Fiber.join(caller)).toEqual(times(20, "NodeStopped"))
    yield* expectSettled(20)
  })

  onOneNode("the node shuts down: each request fails once", function* ({ close, gate }) {
    const caller = yield* holdSyncGroup(gate)
    yield* close
    expect(yield* Fiber.join(caller)).toEqual(times(20, "NodeStopped"))
    yield* expectSettled(20)
  })
})

/** Cuts each append after the index `through()`, as the limit on the size of a message can. */
function limitAppends({ network }: TestCluster, through: () => number): void {
  network.fate = (message) => {
    if (message._tag !== "Append") return [0]
    Object.assign(message, { entries: message.entries.filter(({ index }) => index <= through()) })
    return [10]
  }
}
