/**
 * Bugs of other Raft implementations that involve disks, restarts and clients. The tests run whole nodes on
 * memory disks and the test clock. `README.md` describes each bug.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Replica } from "../../src/services/store/Replica.ts"
import { StateMachine } from "../../src/services/store/StateMachine.ts"
import { settled, start } from "../support/Fibers.ts"
import { elected, inTime, until } from "../support/FrontedCluster.ts"
import { Gate, gatedNode } from "../support/GatedLog.ts"
import { replicaNode } from "../support/MemoryNode.ts"
import { get, put, ready, text } from "../support/NodeCalls.ts"
import type { TestCluster } from "../support/TestCluster.ts"

/** Cuts the node off from the other nodes. */
function isolate(cluster: TestCluster, name: string): void {
  const id = cluster.memberId(name)
  cluster.network.fate = ({ from, to }) => (from === id || to === id ? [] : [0])
}

const successorOf = (cluster: TestCluster, leader: string) =>
  Effect.map(
    until(() => ![leader, undefined].includes(cluster.readyLeader())),
    () => cluster.readyLeader()!
  )

const caughtUp = (cluster: TestCluster, name: string, leader: string) =>
  until(() => cluster.applier(name).position.index === cluster.applier(leader).position.index)

// https://github.com/hashicorp/raft/issues/503
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/hashicorp-raft/overview.md
it.effect("a leader whose disk hangs is replaced", () =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected()
    const disk = cluster.disk(leader)
    disk.logWriteMillis = 30_000
    const stuck = yield* start(Effect.exit(cluster.on(leader, put("a", "stuck"))))
    const successor = yield* successorOf(cluster, leader)
    yield* inTime(cluster.on(successor, put("b", "1")))
    // The node is still inside its write, so it has not even noticed the election.
    const { role } = cluster.engine(leader).status()
    disk.logWriteMillis = 0
    yield* caughtUp(cluster, leader, successor)
    yield* inTime(Fiber.join(stuck))
    expect(role).toBe("Leader")
  })
)

// https://github.com/hashicorp/raft/issues/614
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/dragonboat/overview.md
// https://github.com/specula-org/specula-case-studies/blob/28b22b4/systems/ratis/overview.md
it.effect("a leader whose log write fails halts, and acknowledges nothing", () =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected()
    cluster.disk(leader).nextLogFault = new Error("EIO")
    const outcome = yield* inTime(Effect.exit(cluster.on(leader, put("a", "1"))))
    expect(outcome._tag).toBe("Failure")
    expect(cluster.engine(leader).halted()).toMatchObject({ error: "LogWriteFailure" })
    yield* inTime(cluster.on(yield* successorOf(cluster, leader), put("b", "1")))
  })
)

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/braft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2be08a1/systems/eliben-raft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/raft-java/overview.md
// https://github.com/specula-org/specula-case-studies/blob/28b22b4/systems/ratis/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/async-raft/overview.md
it.effect("a node that cannot store a new term sends no message of that term", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader } = yield* elected()
    yield* inTime(cluster.on(leader, put("a", "1")))
    const { term } = cluster.engine(leader).status()
    for (const name of followers) cluster.disk(name).nextLogFault = new Error("EIO")
    const sent: Array<Message> = []
    cluster.network.fate = (message) => {
      sent.push(message)
      return [0]
    }
    yield* cluster.crash([leader], () => 0)
    yield* until(() => followers.some((name) => cluster.engine(name).halted() !== undefined))
    const ofNewTerm = sent.filter((message) => "term" in message && message.term > term)
    expect(new Set(ofNewTerm.map(({ _tag }) => _tag))).toEqual(
      new Set(["PreVote", "PreVoteResponse"])
    )
  })
)

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
it.effect("a node that has lost its stored term and vote does not start", () =>
  Effect.gen(function* () {
    const { cluster, followers, stop } = yield* elected()
    const [name] = followers
    yield* stop(name)
    cluster.disk(name).meta.delete("hardState")
    expect(yield* inTime(Effect.flip(cluster.start(name)))).toMatchObject({
      _tag: "RecordCorrupted",
      record: "hardState",
      reason: "missing"
    })
  })
)

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/rethinkdb/overview.md
it.effect("a wiped node that returns with its old member id cannot vote", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader, stop } = yield* elected()
    const [wiped, survivor] = followers
    yield* stop(wiped)
    yield* stop(leader)
    Object.assign(cluster.disk(wiped), new MemoryDisk())
    yield* inTime(cluster.start(wiped))
    const survivorId = cluster.memberId(survivor)
    let requestCount = 0
    cluster.network.fate = ({ _tag, from }) => {
      if (_tag === "PreVote" && from === survivorId) requestCount += 1
      return [0]
    }
    // Six requests are three campaigns.
    yield* until(() => requestCount >= 6 || cluster.leader() !== undefined)
    expect(cluster.leader()).toBeUndefined()
    expect(cluster.engine(wiped).status()).toMatchObject({ term: 0, vote: undefined })
  })
)

// https://github.com/etcd-io/etcd/issues/14370
// https://github.com/etcd-io/etcd/issues/10508
it.effect("a sole voter acknowledges a write only after it is durable", () => {
  const gate = new Gate()
  return Effect.gen(function* () {
    yield* ready
    gate.close()
    const writing = yield* start(put("a", "1"))
    yield* gate.reached
    yield* settled
    const early = { outcome: writing.pollUnsafe(), value: yield* get("a", { stale: true }) }
    gate.open()
    yield* Fiber.join(writing)
    expect(early).toEqual({ outcome: undefined, value: undefined })
  }).pipe(Effect.provide(gatedNode({ disk: new MemoryDisk(), gate })))
})

// https://github.com/etcd-io/etcd/issues/13766
it.effect("a follower that crashes between two commits of its state store skips no entry", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader } = yield* elected()
    const [name] = followers
    const keys = ["a", "b", "c"]
    const entriesAt = (node: string) =>
      cluster.on(
        node,
        Effect.flatMap(KvStore, (store) =>
          Effect.forEach(keys, (key) => store.get(text(key), { stale: true }))
        )
      )
    for (let keptCommits = 0; keptCommits <= keys.length; keptCommits++) {
      cluster.disk(name).flush()
      for (const key of keys) yield* inTime(cluster.on(leader, put(key, `${keptCommits}`)))
      yield* caughtUp(cluster, name, leader)
      yield* cluster.crash([name], () => keptCommits)
      yield* inTime(cluster.start(name))
      yield* caughtUp(cluster, name, leader)
      expect(yield* entriesAt(name)).toEqual(yield* entriesAt(leader))
    }
  })
)

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/hashicorp-raft/overview.md
it.effect("conflicting log entries are removed and replaced in one disk transaction", () =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected()
    isolate(cluster, leader)
    yield* start(Effect.exit(cluster.on(leader, put("a", "lost"))))
    const successor = yield* successorOf(cluster, leader)
    cluster.network.fate = () => [0]
    yield* caughtUp(cluster, leader, successor)
    const removals = cluster
      .disk(leader)
      .journal.flatMap((record) =>
        record.environment === "log" && record.changes.remove !== undefined ? [record.changes] : []
      )
    expect(removals).toHaveLength(1)
    expect(removals[0]!.entries[0]?.index).toBe(removals[0]!.remove!.from)
  })
)

// https://github.com/specula-org/specula-case-studies/blob/0545df7/hashicorp-raft/analysis-report.md
it.effect("a write on an isolated leader fails with ProposalTimedOut instead of hanging", () =>
  Effect.gen(function* () {
    const { cluster, leader } = yield* elected()
    isolate(cluster, leader)
    const error = yield* inTime(Effect.flip(cluster.on(leader, put("a", "1"))))
    expect(error._tag).toBe("ProposalTimedOut")
  })
)

// https://github.com/specula-org/specula-case-studies/blob/2ea07e1/systems/sofa-jraft/overview.md
it.effect("a state machine that throws halts the node instead of retrying the entry", () => {
  let callCount = 0
  const machine = Layer.succeed(StateMachine, {
    apply: () => {
      callCount += 1
      throw new Error("a bug in the state machine")
    },
    read: () => new Uint8Array()
  })
  return Effect.gen(function* () {
    yield* ready
    yield* inTime(Effect.exit((yield* Replica).propose(text("a"))))
    expect((yield* RaftEngine).halted()).toMatchObject({ error: "ApplyFailed" })
    expect(callCount).toBe(1)
  }).pipe(Effect.provide(Layer.provide(replicaNode({ disk: new MemoryDisk() }), machine)))
})
