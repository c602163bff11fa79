/** How a leader replicates its log: probing, the window, rejections, snapshots (thesis §3.5, §5). */
import { describe, expect, it } from "vitest"
import { kibibyte, mebibyte } from "../../../../src/domain/Limits.ts"
import * as Entry from "../../../../src/domain/replication/raft/Entry.ts"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"
import { burstBytesMax } from "../../../../src/domain/replication/raft/Replication.ts"
import {
  append,
  at,
  draft,
  entriesFrom,
  entry,
  type Incoming,
  index,
  member,
  members,
  Node,
  only,
  type Start,
  settle,
  term
} from "./support/Fixture.ts"

const size = Entry.bytesOf(entry(1, 1, "x"))

const elected = (start: Start = {}) => {
  const node = new Node(start)
  node.raft.campaign()
  node.work()
  node.grantAll()
  return node
}

const flowOf = (node: Node, peer: number) => node.status.progress.get(member(peer))

const reject = (
  from: number,
  indexOf: number,
  hint: ReturnType<typeof at>,
  inTerm = 1
): Incoming => ({
  _tag: "AppendResponse",
  from: member(from),
  term: term(inTerm),
  index: index(indexOf),
  rejectionHint: hint
})

const heartbeatResponse = (from: number, inTerm = 1): Incoming => ({
  _tag: "HeartbeatResponse",
  from: member(from),
  term: term(inTerm),
  readPosition: 0
})

describe("a follower whose log the leader is probing for a matching entry", () => {
  it("gets one append for each heartbeat that it answers, and none for a new proposal", () => {
    const node = elected()
    expect(flowOf(node, 2)).toMatchObject({ flow: "Probe", isPaused: true })
    expect(only("Append", node.propose("a"))).toEqual([])
    expect(only("Append", node.receive(heartbeatResponse(2)))).toHaveLength(1)
    expect(only("Append", node.propose("b"))).toEqual([])
  })

  it("gets the entries of a probe once, however many heartbeats it answers", () => {
    const node = new Node().lead()
    node.propose("a")
    node.raft.reportUnreachable(member(2))
    const sent = [1, 2, 3].flatMap(() => [
      ...node.receive(heartbeatResponse(2)),
      ...node.propose("b")
    ])
    const probes = only("Append", sent).filter(({ to }) => to === 2)
    expect(probes.map(({ entries, previous }) => [previous.index, entries.length])).toEqual([
      [1, 1],
      [1, 0],
      [1, 0]
    ])
  })

  it("gets an entry once if it is proposed while an empty probe is unanswered", () => {
    const node = new Node().lead()
    node.raft.reportUnreachable(member(2))
    const sent = [
      ...node.receive(heartbeatResponse(2)),
      ...node.propose("a"),
      ...node.receive(heartbeatResponse(2)),
      ...node.acknowledge(2, 1),
      ...node.acknowledge(2, 1)
    ]
    const appends = only("Append", sent).filter(({ to }) => to === 2)
    expect(appends.flatMap(({ entries }) => entries.map((each) => each.index))).toEqual([2])
  })

  it("gets the entries of a lost probe once it acknowledges the repeated probe", () => {
    const node = elected()
    node.receive(heartbeatResponse(2))
    expect(only("Append", node.acknowledge(2, 0))).toMatchObject([{ entries: [{ index: 1 }] }])
  })

  it("gets entries with the first probe at each new position", () => {
    const node = elected({ stored: entriesFrom(1, 1, 1), hardState: { term: term(1) } })
    node.receive(heartbeatResponse(2, 2))
    const [probe] = only("Append", node.receive(reject(2, 2, at(1, 1), 2)))
    expect(probe?.entries.map((each) => each.index)).toEqual([2, 3])
  })

  it("is streamed the remaining entries once it acknowledges a probe", () => {
    const node = elected()
    node.raft.propose([draft("a"), draft("b")])
    const appends = only("Append", node.acknowledge(2, 1)).filter(({ to }) => to === 2)
    expect(flowOf(node, 2)).toMatchObject({ flow: "Replicate", match: 1, next: 4 })
    expect(appends.flatMap(({ entries }) => entries.map((each) => each.index))).toEqual([2, 3])
  })

  it("gets a limited number of bytes per acknowledgement if it is far behind, until it has caught up", () => {
    const content = "x".repeat(kibibyte)
    const stored = Array.from({ length: 12 * 1024 }, (_, offset) => entry(1, offset + 1, content))
    const node = elected({ stored, hardState: { term: term(1) }, messageBytesMax: mebibyte })
    const toTwo = (sent: ReadonlyArray<Message>) =>
      only("Append", sent).filter(({ entries, to }) => to === 2 && entries.length > 0)
    const { lastIndex } = node.status
    node.receive(reject(2, lastIndex - 1, at(0, 0), 2))
    const waiting = toTwo(node.acknowledge(2, 0))
    const bytesOf = (appends: typeof waiting) =>
      Entry.totalBytesOf(appends.flatMap(({ entries }) => entries))
    let most = bytesOf(waiting)
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const drawn = toTwo(node.acknowledge(2, next.entries.at(-1)!.index))
      most = Math.max(most, bytesOf(drawn))
      waiting.push(...drawn)
    }
    expect(flowOf(node, 2)).toMatchObject({ match: lastIndex })
    expect(most).toBeGreaterThan(mebibyte)
    expect(most).toBeLessThan(burstBytesMax + 2 * mebibyte)
  })

  it("is next probed at or before the position that its refusal suggests, skipping whole terms", () => {
    const stored = entriesFrom(1, 1, 3, 3, 3, 5, 5, 5, 5, 5)
    const node = elected({ stored, hardState: { term: term(5) } })
    const [probe] = only("Append", node.receive(reject(2, 9, at(2, 6), 6)))
    expect(probe?.previous).toEqual(at(1, 1))
  })

  it("refuses a mismatching append with a hint that skips all its entries of terms later than the probed term", () => {
    const stored = entriesFrom(1, 1, 3, 3, 4, 4, 5, 5, 5, 6)
    const node = new Node({ stored, hardState: { term: term(6) } })
    const [answer] = node.receive(append(2, 7, { previous: at(3, 8) }))
    expect(answer).toMatchObject({ index: 8, rejectionHint: at(3, 3) })
  })
})

describe("a follower to which the leader streams entries", () => {
  const replicating = (start: Start = {}) => {
    const node = new Node({ inflightMessagesMax: 3, ...start }).lead()
    expect(flowOf(node, 2)).toMatchObject({ flow: "Replicate", match: 1 })
    return node
  }

  it("gets further appends before it has acknowledged earlier ones, up to the limit on unacknowledged appends", () => {
    const node = replicating()
    const counts = ["a", "b", "c", "d", "e"].map(
      (content) => only("Append", node.propose(content)).filter(({ to }) => to === 2).length
    )
    expect(counts).toEqual([1, 1, 1, 0, 0])
    expect(flowOf(node, 2)).toMatchObject({
      isPaused: true,
      inflightCount: 3,
      isInflightFull: true
    })
  })

  it("gets the entries that were held back once it acknowledges earlier appends", () => {
    const node = replicating({ messageBytesMax: 0 })
    for (const content of ["a", "b", "c", "d", "e"]) node.propose(content)
    const appends = only("Append", node.acknowledge(2, 3)).filter(
      ({ entries, to }) => to === 2 && entries.length > 0
    )
    expect(appends.map(({ entries }) => entries[0]?.index)).toEqual([5, 6])
    expect(flowOf(node, 2)).toMatchObject({ inflightCount: 3 })
  })

  it("gets an empty append if it responds while at the limit on unacknowledged appends", () => {
    const node = replicating()
    for (const content of ["a", "b", "c", "d"]) node.propose(content)
    const appends = only("Append", node.receive(heartbeatResponse(2)))
    expect(appends.map(({ entries, previous }) => [previous.index, entries.length])).toEqual([
      [4, 0]
    ])
    expect(node.receive(heartbeatResponse(2))).toHaveLength(1)
  })

  it("gets no more appends once its unacknowledged entries exceed inflightBytesMax", () => {
    const node = replicating({ messageBytesMax: 4, inflightBytesMax: Entry.overheadBytes + 5 })
    const count = () => only("Append", node.propose("xxxx")).filter(({ to }) => to === 2).length
    expect([count(), count(), count()]).toEqual([1, 1, 0])
  })

  it("gets the entries split into appends of at most messageBytesMax", () => {
    const node = elected({ messageBytesMax: 2 * size })
    node.raft.propose(["a", "b", "c", "d", "e"].map((content) => draft(content)))
    const appends = only("Append", node.acknowledge(2, 1)).filter(
      ({ entries, to }) => to === 2 && entries.length > 0
    )
    expect(appends.map(({ entries }) => entries.length)).toEqual([2, 2, 1])
  })

  it("goes back to being probed for a matching entry if it is reported unreachable or refuses an append", () => {
    const node = replicating()
    node.propose("a")
    node.raft.reportUnreachable(member(2))
    expect(flowOf(node, 2)).toMatchObject({ flow: "Probe", next: 2 })
    const other = replicating()
    other.propose("a")
    other.receive(reject(2, 2, at(1, 1)))
    expect(flowOf(other, 2)).toMatchObject({ flow: "Probe", match: 1, next: 2, isPaused: true })
  })

  it("keeps its match and next index on the leader when an outdated refusal of an append arrives", () => {
    const node = replicating()
    node.propose("a")
    node.acknowledge(2, 2)
    node.receive(reject(2, 1, at(0, 0)))
    expect(flowOf(node, 2)).toMatchObject({ flow: "Replicate", match: 2, next: 3 })
  })

  it("never receives a heartbeat with a commit index beyond its acknowledged entries", () => {
    const node = elected()
    node.acknowledge(2, 1)
    const heartbeats = only("Heartbeat", node.tick())
    expect(heartbeats.map(({ commit, to }) => [to, commit])).toEqual([
      [2, 1],
      [3, 0]
    ])
  })
})

describe("a member that needs compacted entries", () => {
  const compacted = () => {
    const node = new Node({ inflightMessagesMax: 3 }).lead()
    for (const content of ["a", "b", "c"]) node.propose(content)
    node.acknowledgeAll(2)
    node.log.compactThrough(index(3))
    const snapshot = { ...at(1, 4), membership: node.status.membership }
    node.log.snapshotToSend = () => snapshot
    return { node, snapshot }
  }

  it("is sent a snapshot, and no appends while the snapshot is pending", () => {
    const { node, snapshot } = compacted()
    const sent = node.receive(reject(3, 2, at(0, 0)))
    expect(only("InstallSnapshot", sent)).toMatchObject([{ to: 3, snapshot }])
    expect(flowOf(node, 3)).toMatchObject({ flow: "Snapshot", pendingSnapshot: 4, isPaused: true })
    expect(only("Append", node.propose("d")).map(({ to }) => to)).toEqual([2])
    expect(only("Append", node.receive(heartbeatResponse(3)))).toEqual([])
  })

  it("stays in the Probe state while the leader has no snapshot to send", () => {
    const { node } = compacted()
    node.log.snapshotToSend = () => undefined
    expect(only("InstallSnapshot", node.receive(reject(3, 2, at(0, 0))))).toEqual([])
    expect(flowOf(node, 3)).toMatchObject({ flow: "Probe", next: 2, match: 1 })
  })

  it("returns to normal replication as soon as it acknowledges the last compacted entry, even with a snapshot pending", () => {
    const { node } = compacted()
    node.receive(reject(3, 2, at(0, 0)))
    node.acknowledge(3, 3)
    expect(flowOf(node, 3)).toMatchObject({ flow: "Replicate", match: 3 })
  })

  it("is next sent the entries after the snapshot if its delivery succeeded, and those after its match index if it failed", () => {
    for (const [outcome, next] of [
      ["delivered", 5],
      ["failed", 2]
    ] as const) {
      const { node } = compacted()
      node.receive(reject(3, 2, at(0, 0)))
      node.raft.reportSnapshot(member(3), outcome)
      expect(flowOf(node, 3)).toMatchObject({ flow: "Probe", next, isPaused: true })
    }
  })
})

describe("a member that is sent a snapshot", () => {
  const membership = Membership.make(members(1, 2, 3, 4))
  const install = (indexOf: number, termOf = 1, of = membership): Incoming => ({
    _tag: "InstallSnapshot",
    from: member(2),
    term: term(1),
    snapshot: { ...at(termOf, indexOf), membership: of }
  })

  it("replaces its log and its configuration, and acknowledges in the same Ready that installs the snapshot", () => {
    const node = new Node({ stored: entriesFrom(1, 1, 1) })
    node.raft.step({ ...install(5), to: node.id } as Parameters<typeof node.raft.step>[0])
    const ready = node.raft.ready()
    expect(ready).toMatchObject({
      snapshot: { index: 5 },
      entries: [],
      committedEntries: [],
      hardState: { commit: 5 },
      messages: [{ _tag: "AppendResponse", index: 5, rejectionHint: undefined }]
    })
    node.persist(ready)
    node.raft.advance(ready)
    expect(node.status).toMatchObject({ applied: 5, commit: 5, firstIndex: 6, lastIndex: 5 })
    expect(node.status.membership).toEqual(membership)
  })

  it("ignores the snapshot if it is not beyond the member's commit index, and answers with that commit index", () => {
    const node = new Node({ stored: entriesFrom(1, 1, 1, 1), hardState: { commit: index(3) } })
    expect(node.receive(install(3))).toMatchObject([{ index: 3 }])
    expect(node.readies.flatMap(({ snapshot }) => snapshot ?? [])).toEqual([])
  })

  it("keeps its log and just advances its commit index if it already has the snapshot's last entry", () => {
    const node = new Node({ stored: entriesFrom(1, 1, 1, 1) })
    expect(node.receive(install(2))).toMatchObject([{ index: 2 }])
    expect(node.status).toMatchObject({
      commit: 2,
      lastIndex: 3,
      membership: { voters: [1, 2, 3] }
    })
  })

  it("ignores a snapshot whose configuration does not include it", () => {
    const node = new Node({ stored: entriesFrom(1, 1) })
    node.receive(install(5, 1, Membership.make(members(2, 3))))
    expect(node.status).toMatchObject({ commit: 0, lastIndex: 1 })
  })

  it("receives the entries that follow the snapshot once it has installed the snapshot", () => {
    const leader = elected()
    for (const content of ["a", "b"]) leader.propose(content)
    leader.acknowledgeAll(2)
    leader.log.compactThrough(index(3))
    leader.log.snapshotToSend = () => ({ ...at(1, 3), membership: leader.status.membership })
    const empty = new Node({ id: member(3) })
    leader.propose("c")
    for (let round = 0; round < 3; round++) {
      leader.raft.tick()
      settle([leader, empty])
    }
    expect(empty.status).toMatchObject({ lastIndex: 4, firstIndex: 4 })
    expect(flowOf(leader, 3)).toMatchObject({ flow: "Replicate", match: 4 })
  })
})
