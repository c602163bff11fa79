/**
 * SPEC §13, §15, §16: the state of a member that has passed the marker, by whichever route, and when the
 * next leader starts to accept requests.
 */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { LogIndex, NodeName } from "../../../../src/domain/Ids.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import type { Step } from "../../../../src/domain/replication/raft/MembershipChange.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"
import { WrapFlag } from "../../../../src/services/encryption/WrapFlag.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, entriesOf, get, put } from "../../../support/NodeCalls.ts"
import { isMarker } from "../../../support/StagedNode.ts"
import type { TestCluster, TestClusterOptions } from "../../../support/TestCluster.ts"

type Fronted = Effect.Success<ReturnType<typeof phase1>>

const phase1 = Effect.fnUntraced(function* (settings: TestClusterOptions["settings"] = {}) {
  const fronted = yield* elected({ settings })
  yield* inTime(fronted.at(fronted.leader, enableStorage))
  return fronted
})

const isolate = (cluster: TestCluster, name: string) => {
  const id = cluster.memberId(name)
  const { fate } = cluster.network
  cluster.network.fate = (message) =>
    message.from === id || message.to === id ? [] : fate(message)
}

const heal = (cluster: TestCluster) => {
  cluster.network.fate = () => [0]
}

const isFlagSet = (cluster: TestCluster, name: string): boolean =>
  Effect.runSync(
    cluster.on(
      name,
      Effect.map(WrapFlag, (flag) => flag.isSet())
    )
  )

const appliedIndex = (cluster: TestCluster, name: string) => cluster.applier(name).position.index

const cutoverIndexOf = (cluster: TestCluster, name: string) =>
  cluster.applier(name).sidecar.raftEnvelopeCutoverIndex

/** Has the leader make one step of a membership change. */
const change = ({ cluster, leader }: Fronted, name: string, action: Step["action"]) =>
  Effect.suspend(() => {
    const { members } = cluster.applier(leader)
    const id = Members.memberOf(members, name as NodeName)?.id ?? members.nextMemberId
    const described = id === members.nextMemberId ? [cluster.described(name, id)] : []
    return cluster
      .engine(leader)
      .changeMembership(
        Members.changeOf({ transition: "auto", steps: [{ action, member: id }] }, described)
      )
  })

/** Adds a fourth node as a learner with an empty log. */
const learner = Effect.fnUntraced(function* (fronted: Fronted) {
  const { cluster } = fronted
  const opening = yield* start(cluster.start("n4"))
  yield* until(() => cluster.introductionOf("n4") !== undefined)
  yield* inTime(change(fronted, "n4", "addLearner"))
  yield* until(() => opening.pollUnsafe() !== undefined)
  return "n4"
})

/** Makes the node the leader, and asserts that it logs new writes as ciphertext that every node can read. */
const assertServesSealed = Effect.fnUntraced(function* (fronted: Fronted, name: string) {
  const { cluster, leader } = fronted
  assert.isTrue(isFlagSet(cluster, name), "before it leads")
  yield* inTime(cluster.engine(leader).transferLeadership(cluster.memberId(name)))
  yield* until(() => cluster.readyLeader() === name)
  const sent = entriesSentBy(cluster, name)
  const canary = "canary-of-the-next-leader"
  yield* inTime(Effect.retry(cluster.on(name, put("next", canary)), { times: 100 }))
  const written = sent().filter(({ kind }) => kind === "normal")
  assert.strictEqual(written.length, 1)
  assert.isFalse(Buffer.from(written[0]!.data).includes(canary))
  const { raft } = cluster.applier(name).sidecar.active
  assert.strictEqual(keyIdOf(written[0]!), raft)
  for (const reader of cluster.openNames) {
    yield* until(() => appliedIndex(cluster, reader) >= written[0]!.index)
    assert.strictEqual(yield* cluster.on(reader, get("next", { stale: true })), canary)
  }
})

/** Records the new entries that the node sends from now on, because a log without a tail soon drops them. */
const entriesSentBy = (cluster: TestCluster, name: string): (() => ReadonlyArray<Entry>) => {
  const { lastIndex } = cluster.engine(name).status()
  const from = cluster.memberId(name)
  const sent = new Map<LogIndex, Entry>()
  const { fate } = cluster.network
  cluster.network.fate = (message) => {
    if (message._tag === "Append" && message.from === from) {
      for (const entry of message.entries) if (entry.index > lastIndex) sent.set(entry.index, entry)
    }
    return fate(message)
  }
  return () => [...sent.values()]
}

/** Reads the key id of a sealed entry. The raft envelope begins with version, flag and key id. */
const keyIdOf = ({ data }: Entry): number =>
  Buffer.from(ProposalEnvelope.bodyOf(data)!).readUInt32BE(2)

/** Compacts the log as far as the state is durable. */
const compacting = { compactionEntries: 0, compactionTailEntries: 0 }

/** The ways in which a returning member catches up, depending on what the others' logs still hold. */
const ways = [
  { way: "by entries", settings: {}, after: 3, ceiling: undefined },
  { way: "by a snapshot above the marker", settings: compacting, after: 12, ceiling: "above" },
  { way: "by a snapshot exactly at the marker", settings: compacting, after: 0, ceiling: "at" }
] as const

const memberKinds = ["a follower that was away", "a learner that was away"] as const

describe("a member that was disconnected during the cutover learns the cutover index, and encrypts new entries once it leads,", () => {
  for (const { after, ceiling, settings, way } of ways) {
    it.effect.each(memberKinds)(`if it catches up ${way} (member: %s)`, (role) =>
      Effect.gen(function* () {
        const fronted = yield* phase1(settings)
        const { at, cluster, followers, leader } = fronted
        const isLearner = role === "a learner that was away"
        const away = isLearner ? yield* learner(fronted) : followers[1]
        isolate(cluster, away)
        const { cutoverIndex } = yield* inTime(at(followers[0], cutOver))
        for (let write = 0; write < after; write++) {
          yield* inTime(at(leader, put(`k${write}`, "sealed")))
        }
        if (ceiling !== undefined) {
          // The log is compacted only up to what the state holds durably.
          cluster.disk(leader).flush()
          const first = () => cluster.engine(leader).status().firstIndex
          yield* until(() =>
            ceiling === "at" ? first() === cutoverIndex + 1 : first() > cutoverIndex + 1
          )
        }
        assert.isFalse(isFlagSet(cluster, away))
        heal(cluster)
        yield* until(() => appliedIndex(cluster, away) >= appliedIndex(cluster, leader))
        assert.strictEqual(cutoverIndexOf(cluster, away), cutoverIndex)
        const { firstIndex } = cluster.engine(away).status()
        if (ceiling === "at") assert.strictEqual(firstIndex, cutoverIndex + 1)
        if (ceiling === "above") assert.isAbove(firstIndex, cutoverIndex + 1)
        if (ceiling === undefined) assert.isAtMost(firstIndex, cutoverIndex)
        if (isLearner) yield* inTime(change(fronted, away, "addVoter"))
        yield* assertServesSealed(fronted, away)
      })
    )
  }
})

const carries = (message: Message, isOne: (entry: Entry) => boolean): boolean =>
  message._tag === "Append" && message.entries.some(isOne)

/** The next leader has the marker from the lost leader, and cannot commit entries that match `isHeld`. */
const withNextLeader = Effect.fnUntraced(function* (isHeld: (entry: Entry) => boolean) {
  const fronted = yield* phase1()
  const { at, cluster, followers, leader } = fronted
  const [next, third] = followers
  const leaderId = cluster.memberId(leader)
  const nextId = cluster.memberId(next)
  const index = (cluster.engine(leader).status().lastIndex + 1) as LogIndex
  cluster.network.fate = (message) => {
    if (message.from === leaderId && message.to !== nextId && carries(message, isMarker)) return []
    return message._tag === "AppendResponse" && message.to === leaderId ? [] : [0]
  }
  const caller = yield* start(Effect.result(at(leader, cutOver)))
  yield* until(() => cluster.engine(next).status().lastIndex >= index)
  cluster.network.fate = (message) =>
    message.from === nextId && carries(message, isHeld) ? [] : [0]
  isolate(cluster, leader)
  yield* until(() => cluster.engine(next).status().role === "Leader")
  return { ...fronted, next, third, index, caller }
})

describe("a new leader that inherits the cutover marker", () => {
  it.effect(
    "accepts no write until it has applied its noop, and therefore the marker before it",
    () =>
      Effect.gen(function* () {
        const noopOfAnother = ({ kind, term }: Entry) => kind === "noop" && term > 2
        const { at, caller, cluster, index, next, third } = yield* withNextLeader(noopOfAnother)
        expect(cluster.engine(next).intake()).toMatchObject({
          reason: { _tag: "LeaderNotReady", awaits: "noop" }
        })
        const raw = yield* Effect.flip(cluster.on(next, put("raw", "1")))
        expect(raw).toMatchObject({ _tag: "LeaderNotReady", awaits: "noop" })
        assert.strictEqual(cutoverIndexOf(cluster, next), 0)
        const writing = yield* start(at(third, put("held", "1")))
        const { fate } = cluster.network
        cluster.network.fate = (message) => {
          // The wrap flag must be correct in the very turn in which the intake opens.
          const isOpen = cluster.engine(next).intake()._tag === "Open"
          if (isOpen) assert.strictEqual(cutoverIndexOf(cluster, next), index)
          if (isOpen) assert.isTrue(isFlagSet(cluster, next))
          return message.from === cluster.memberId(next) ? [0] : fate(message)
        }
        yield* until(() => writing.pollUnsafe() !== undefined)
        yield* Fiber.join(writing)
        assert.strictEqual(cluster.readyLeader(), next)
        heal(cluster)
        yield* until(() => caller.pollUnsafe() !== undefined)
        for (const name of founders) {
          yield* until(() => cutoverIndexOf(cluster, name) === index)
          assert.isTrue(isFlagSet(cluster, name), name)
        }
      })
  )

  it.effect(
    "refuses writes with LeaderNotReady, and appends no encrypted entry, until its registration as a writer is applied",
    () =>
      Effect.gen(function* () {
        const registration = ({ kind, term }: Entry) => kind === "registration" && term > 2
        const { at, cluster, index, next, third } = yield* withNextLeader(registration)
        yield* until(() => cluster.engine(next).intake()._tag === "Open")
        assert.strictEqual(cutoverIndexOf(cluster, next), index)
        const before = cluster.engine(next).status().lastIndex
        const raw = yield* Effect.flip(cluster.on(next, put("raw", "1")))
        expect(raw).toMatchObject({ _tag: "LeaderNotReady", awaits: "registration" })
        const writing = yield* start(at(third, put("held", "1")))
        yield* settled
        assert.strictEqual(cluster.engine(next).status().lastIndex, before, "nothing was sealed")
        heal(cluster)
        yield* until(() => writing.pollUnsafe() !== undefined)
        yield* Fiber.join(writing)
        const kinds = (yield* cluster.on(next, entriesOf)).map(({ kind }) => kind)
        assert.isBelow(kinds.lastIndexOf("registration"), kinds.lastIndexOf("normal"))
      })
  )
})
