/**
 * Feeds every node's activity to the invariant checkers: each turn (leadership and commit index), each log
 * write, each state commit, and each answer to a client.
 */

import * as Result from "effect/Result"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as AppliedRecord from "../../src/domain/replication/apply/AppliedRecord.ts"
import * as EntryRecord from "../../src/domain/replication/log/EntryRecord.ts"
import { LogCorrupted } from "../../src/domain/replication/log/Errors.ts"
import * as HardStateRecord from "../../src/domain/replication/log/HardStateRecord.ts"
import type { Membership } from "../../src/domain/replication/raft/Membership.ts"
import type { Raft } from "../../src/domain/replication/raft/Raft.ts"
import type { Changes } from "../../src/domain/storage/Changes.ts"
import type { LogChanges } from "../../src/layers/storage/LogEnvironment.ts"
import { CutoverSteps } from "./CutoverSteps.ts"
import type { Findings } from "./Findings.ts"
import { AcknowledgedIsRead } from "./invariants/AcknowledgedIsRead.ts"
import { AppliedInOrder } from "./invariants/AppliedInOrder.ts"
import { AppliedOnce } from "./invariants/AppliedOnce.ts"
import { type Barrier, BarrierOpens } from "./invariants/BarrierOpens.ts"
import { ChangesTold } from "./invariants/ChangesTold.ts"
import { CommittedStays } from "./invariants/CommittedStays.ts"
import { type Claim, DurableOnQuorum } from "./invariants/DurableOnQuorum.ts"
import { EpochsOnce } from "./invariants/EpochsOnce.ts"
import { EqualStates } from "./invariants/EqualStates.ts"
import { LogsMatch } from "./invariants/LogsMatch.ts"
import { NoncesOnce } from "./invariants/NoncesOnce.ts"
import { OneLeaderPerTerm } from "./invariants/OneLeaderPerTerm.ts"
import { SealedAboveMarker } from "./invariants/SealedAboveMarker.ts"
import { SealedNames } from "./invariants/SealedNames.ts"
import type { Cluster } from "./PrefixEncryption.ts"
import type { Sim } from "./Sim.ts"
import {
  appliedIn,
  type DiskWatch,
  groupId,
  type SimulatedDisk,
  type Written,
  writtenOf
} from "./SimulatedDisk.ts"

/** A node's running Raft core, and how much of its progress has been checked. */
export interface Watched {
  readonly name: string
  readonly raft: Raft
  commitSeen: number
  wasLeader: boolean
  /** Set once the node is up. */
  barrier: (() => Barrier) | undefined
}

export interface Parts {
  readonly findings: Findings
  readonly cluster: Cluster
  readonly diskOf: (member: number) => SimulatedDisk | undefined
  readonly sim: Sim
}

export class Watch implements DiskWatch {
  readonly leaders: OneLeaderPerTerm
  readonly reads: AcknowledgedIsRead
  readonly once: AppliedOnce
  readonly told: ChangesTold
  readonly barriers: BarrierOpens
  readonly steps: CutoverSteps
  readonly nonces: NoncesOnce
  readonly sealing: SealedAboveMarker
  readonly files: SealedNames
  /**
   * Observes the disk of a node that runs from a copy of a member's directory. Everything that the node
   * considers committed or has applied must match the members.
   */
  readonly ofCopies: DiskWatch
  private readonly findings: Findings
  private readonly logs: LogsMatch
  private readonly committed: CommittedStays
  private readonly durable: DurableOnQuorum
  private readonly applied: AppliedInOrder
  private readonly states: EqualStates
  private readonly epochs: EpochsOnce
  /** The configuration whose quorum committed each entry. A later configuration may need a larger quorum. */
  private readonly committedWith = new Map<number, Membership>()
  /** The indexes of all applied markers, effective or not. */
  private readonly appliedMarkers = new Set<number>()
  private isMarkerTruncated = false
  private readonly diskOf: (member: number) => SimulatedDisk | undefined
  /** The voters of the newest configuration that has committed an entry. */
  voters: ReadonlyArray<number> = []

  constructor({ cluster, diskOf, findings, sim }: Parts) {
    this.findings = findings
    this.diskOf = diskOf
    this.barriers = new BarrierOpens(findings, () => sim.currentTimeMillisUnsafe())
    this.nonces = new NoncesOnce(findings)
    this.sealing = new SealedAboveMarker(findings, this.nonces, cluster)
    this.files = new SealedNames(findings, this.nonces, cluster)
    this.ofCopies = this.watchOfCopies()
    this.leaders = new OneLeaderPerTerm(findings)
    this.steps = new CutoverSteps((term) => this.leaders.of(term))
    this.sealing.onMarker = (position) => this.steps.marker(position)
    this.reads = new AcknowledgedIsRead(findings)
    this.once = new AppliedOnce(findings)
    this.told = new ChangesTold(findings)
    this.logs = new LogsMatch(findings)
    this.committed = new CommittedStays(findings)
    this.durable = new DurableOnQuorum(findings)
    this.applied = new AppliedInOrder(findings, this.committed)
    this.states = new EqualStates(findings)
    this.epochs = new EpochsOnce(findings)
  }

  private watchOfCopies(): DiskWatch {
    return {
      files: this.files,
      logGiven: () => {},
      logChanged: (disk, { records }) => this.recordClaims(disk, records),
      stateChanges: (disk, changes) => {
        this.states.commits(disk, changes)
        changes.forEach((table, _, { value }) => {
          if (table !== "applied" || value === undefined) return
          const { index } = Result.getOrThrow(AppliedRecord.decode(groupId, value))
          this.states.compare(disk.name, index)
        })
      },
      stateReplaced: (disk) => this.states.replaced(disk)
    }
  }

  readonly nameOf = (member: number): string | undefined => this.diskOf(member)?.name

  /** Called after each turn of a node. */
  turned(watched: Watched): void {
    const { name, raft } = watched
    const { role, term } = raft.standing()
    const isLeader = role === "Leader"
    // Entries that an earlier leader committed were checked for that leader, under its configuration.
    if (isLeader && !watched.wasLeader) watched.commitSeen = raft.status().commit
    watched.wasLeader ||= isLeader
    if (isLeader) this.leaders.leads(name, term)
    this.checkCommits(watched)
    watched.wasLeader = isLeader
    if (watched.barrier !== undefined) this.barriers.turned(name, watched.barrier())
  }

  /** Called when a client's write is acknowledged. */
  answered({ name, raft }: Watched): void {
    const { applied } = raft.status()
    const entry = this.committed.at(applied)
    const membership = this.committedWith.get(applied)
    if (entry === undefined || membership === undefined) return
    this.checkQuorum(name, { index: applied, term: entry.term, membership })
  }

  logGiven(disk: SimulatedDisk, { entries }: LogChanges): void {
    const [first] = entries
    if (first !== undefined) this.sealing.given(disk.name, entries, disk.termAt(first.index - 1))
  }

  logChanged(
    disk: SimulatedDisk,
    { entries, operation, records }: LogChanges,
    replaced: ReadonlyMap<number, Written>
  ): void {
    for (const [index, before] of replaced) {
      this.committed.lost(disk.name, index, before, disk.beginsAfter)
    }
    if (operation === "persist" && replaced.size > 0) this.findings.reach("tailTruncated")
    if (operation === "persist") this.recordTruncation(replaced)
    if (operation === "install") this.snapshotInstalled(disk)
    for (const { index, record } of entries) {
      const written = writtenOf(record)
      this.logs.written(disk.name, index, written, disk.written.get(index - 1))
      this.steps.written(disk.name, { index, term: written.term }, this)
    }
    this.onWritten(entries)
    this.recordClaims(disk, records)
  }

  stateChanges(disk: SimulatedDisk, changes: Changes): void {
    this.states.commits(disk, changes)
    this.nonces.committed(changes)
    this.epochs.committed(changes)
    this.told.committed(changes)
    changes.forEach((table, _, { value }) => {
      if (table !== "applied" || value === undefined) return
      const { index, term } = Result.getOrThrow(AppliedRecord.decode(groupId, value))
      for (const watched of this.watched()) this.checkCommits(watched)
      this.applied.appliedThrough(disk.name, index, term)
      if (disk.markedState !== disk.state) this.states.compare(disk.name, index)
      for (const at of this.steps.indexes) {
        const entry = at <= index ? this.committed.at(at) : undefined
        if (entry !== undefined) this.markerApplied(disk.name, { index: at, term: entry.term })
      }
    })
  }

  stateReplaced(disk: SimulatedDisk): void {
    this.applied.begins(disk.name, appliedIn(disk.tables)?.index ?? 0)
    this.states.replaced(disk)
  }

  private markerApplied(name: string, position: { readonly index: number; readonly term: number }) {
    const { index } = position
    if (!this.steps.isMarker(position)) return
    this.steps.applied(name, position)
    if (this.appliedMarkers.has(index)) return
    this.appliedMarkers.add(index)
    const cutoverIndex = this.sealing.at(position)?.cutoverIndex
    if (cutoverIndex === 0) this.findings.reach("markerStale")
    if (cutoverIndex === index && this.isMarkerTruncated) {
      this.findings.reach("cutOverAfterTruncation")
    }
  }

  private recordTruncation(replaced: ReadonlyMap<number, Written>): void {
    for (const [index, { term }] of replaced) {
      if (!this.steps.isMarker({ index, term })) continue
      this.isMarkerTruncated = true
      this.findings.reach("markerTruncated")
    }
  }

  /** Records whether an installed snapshot covers the effective marker, or ends exactly at it. */
  private snapshotInstalled({ beginsAfter, beginsAfterTerm }: SimulatedDisk): void {
    const at = this.sealing.at({ index: beginsAfter, term: beginsAfterTerm })
    if (at !== undefined && at.cutoverIndex === beginsAfter) this.findings.reach("snapshotAtMarker")
    if (at !== undefined && at.cutoverIndex !== 0) this.findings.reach("snapshotOverMarker")
  }

  /** Called during the turn in which a leader advances its commit index. */
  onCommit: (name: string) => void = () => {}

  /** Called after entries are written to a disk. */
  onWritten: (entries: LogChanges["entries"]) => void = () => {}

  /** Returns the running cores. `World` sets it. */
  watched: () => ReadonlyArray<Watched> = () => []

  /** Checks a leader's new commits, also if the node stepped down during this turn. */
  private checkCommits(watched: Watched): void {
    const { name, raft } = watched
    if (!watched.wasLeader) return
    const { commit, id, membership, role } = raft.status()
    if (commit <= watched.commitSeen) return
    const disk = this.diskOf(id)
    for (let index = watched.commitSeen + 1; index <= commit; index++) {
      const entry = heldBy(raft, disk?.written.get(index), index)
      if (entry === undefined) continue
      this.committed.claimed(name, index, entry)
      this.committedWith.set(index, membership)
      this.voters = membership.voters
      this.steps.committed(name, { index, term: entry.term })
      if (index === commit && role === "Leader")
        this.checkQuorum(name, { index, term: entry.term, membership })
    }
    watched.commitSeen = commit
    this.onCommit(name)
  }

  private checkQuorum(name: string, claim: Pick<Claim, "index" | "membership" | "term">): void {
    const { index, term } = claim
    const holds = (member: number) => this.diskOf(member)?.holds(index, term) ?? false
    this.durable.committed({ name, holds, ...claim })
  }

  /** Records every entry on this disk that the hard state in `records` marks as committed. */
  private recordClaims(disk: SimulatedDisk, records: LogChanges["records"]): void {
    const hardState = records.find(({ name }) => name === "hardState")
    if (hardState === undefined) return
    const { commit } = Result.getOrThrow(HardStateRecord.decode(groupId, hardState.record))
    for (let index = disk.beginsAfter + 1; index <= commit; index++) {
      const entry = disk.written.get(index)
      if (entry !== undefined) this.committed.claimed(disk.name, index, entry)
    }
  }
}

/**
 * Returns the core's entry at this index. A leader never replaces entries, so its written entry is used if
 * there is one. For a node that has stepped down, the core's entry takes precedence over the written entry
 * that it is about to replace.
 */
function heldBy(raft: Raft, written: Written | undefined, index: number): Written | undefined {
  const { role } = raft.standing()
  return role === "Leader" && written !== undefined ? written : (inCore(raft, index) ?? written)
}

/** Also returns `undefined` if the core would have to read a damaged record. */
function inCore(raft: Raft, index: number): Written | undefined {
  try {
    const entry = raft.entriesFrom(index as LogIndex, 1)?.[0]
    return entry && writtenOf(EntryRecord.encode(groupId, entry))
  } catch (error) {
    if (error instanceof LogCorrupted) return undefined
    throw error
  }
}
