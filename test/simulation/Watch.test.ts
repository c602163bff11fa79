/** Tests which entries `Watch` records as committed while a node's core is ahead of its disk. */
import { describe, expect, it } from "vitest"
import * as EntryRecord from "../../src/domain/replication/log/EntryRecord.ts"
import * as HardStateRecord from "../../src/domain/replication/log/HardStateRecord.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as Fixture from "../domain/replication/raft/support/Fixture.ts"
import { clusterId } from "../support/TestCluster.ts"
import { Findings } from "./Findings.ts"
import * as PrefixEncryption from "./PrefixEncryption.ts"
import { Sim } from "./Sim.ts"
import { groupId, SimulatedDisk, writtenOf } from "./SimulatedDisk.ts"
import { Watch } from "./Watch.ts"

const { append, at, draft, entry, index, term } = Fixture

/** Sets up a leader of term 1 whose entry on disk a leader of term 2 replaces. Returns the violation. */
function deposeLeader(replacing: Entry) {
  const findings = new Findings(() => {})
  const disks: Array<SimulatedDisk> = []
  const watch = new Watch({
    findings,
    cluster: { clusterId, keks: [PrefixEncryption.kekOf(1)] },
    diskOf: (member) => disks[member - 1],
    sim: new Sim(1)
  })
  disks.push(new SimulatedDisk("n1", watch), new SimulatedDisk("n2", watch))
  const write = (disk: SimulatedDisk, entries: ReadonlyArray<Entry>) => {
    for (const each of entries) {
      disk.written.set(each.index, writtenOf(EntryRecord.encode(groupId, each)))
    }
  }
  const node = new Fixture.Node().lead()
  node.raft.propose([draft("of term 1")])
  node.work()
  const [noop, own] = node.raft.entriesFrom(index(1), 1 << 20) ?? []
  write(disks[0]!, [noop!, own!])
  const watched = {
    name: "n1",
    raft: node.raft,
    commitSeen: 0,
    wasLeader: true,
    barrier: undefined
  }
  const previous = at(1, 1)
  // This is the turn in which the node steps down, so nothing of the append is on its disk yet.
  node.raft.step({
    ...append(2, 2, { previous, entries: [replacing], commit: index(2) }),
    to: node.id
  })
  watch.turned(watched)
  const others = entry(2, 2, "of term 2")
  write(disks[1]!, [noop!, others])
  const record = HardStateRecord.encode(groupId, {
    ...{ term: term(2), vote: undefined, commit: index(2) }
  })
  watch.logChanged(
    disks[1]!,
    {
      ...{ operation: "persist", remove: undefined, entries: [], mayCut: false },
      records: [{ name: "hardState", record }]
    },
    new Map()
  )
  return findings.violation
}

describe("the simulator's check that committed entries never change (I3), on a deposed leader whose disk still has an overwritten entry,", () => {
  it("reports nothing if the node has the committed entry in memory", () => {
    expect(deposeLeader(entry(2, 2, "of term 2"))).toBeUndefined()
  })

  it("reports a violation if the entry in the node's memory also differs from the committed entry", () => {
    expect(deposeLeader(entry(2, 2, "another one"))).toMatch(/^I3: 2 is committed in term 2 at n1/)
  })
})
