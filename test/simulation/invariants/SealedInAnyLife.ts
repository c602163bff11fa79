/**
 * I9 of SPEC §19 across all copies of a cluster: every write to their disks goes into one nonce table.
 *
 * The logs of two copies diverge, so this checker assumes nothing about their structure. An entry counts as
 * sealed if a Raft DEK from any copy's state decrypts it.
 */
import * as Result from "effect/Result"
import type { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import * as RaftEnvelope from "../../../src/domain/encryption/RaftEnvelope.ts"
import * as SidecarRecord from "../../../src/domain/encryption/SidecarRecord.ts"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import * as Payload from "../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Changes } from "../../../src/domain/storage/Changes.ts"
import type { LogChanges } from "../../../src/layers/storage/LogEnvironment.ts"
import type { Findings } from "../Findings.ts"
import { type Cluster, unwrapped } from "../PrefixEncryption.ts"
import { type DiskWatch, groupId, type SimulatedDisk } from "../SimulatedDisk.ts"
import type { NoncesOnce } from "./NoncesOnce.ts"
import { SealedNames } from "./SealedNames.ts"

export class SealedInAnyLife implements DiskWatch {
  /** The number of sealed entries seen. */
  sealedCount = 0
  readonly files: SealedNames
  private readonly nonces: NoncesOnce
  private readonly cluster: Cluster
  private readonly raftKeys = new Map<number, DataKey>()

  constructor(findings: Findings, nonces: NoncesOnce, cluster: Cluster) {
    this.files = new SealedNames(findings, nonces, cluster)
    this.nonces = nonces
    this.cluster = cluster
  }

  /** Records the keys and entries that this disk starts with. */
  begins({ entries, tables }: SimulatedDisk): void {
    for (const { value } of tables.sidecar.range({ limit: 1 })) this.learnKeys(value)
    for (const [index, record] of entries) this.recordEntry(index, record)
  }

  logGiven(_: SimulatedDisk, { entries }: LogChanges): void {
    for (const { index, record } of entries) this.recordEntry(index, record)
  }

  logChanged(): void {}

  stateChanges(_: SimulatedDisk, changes: Changes): void {
    changes.forEach((table, key, { value }) => {
      // The table's other records contain no wrapped keys.
      if (table === "sidecar" && key === "\0" && value !== undefined) this.learnKeys(value)
    })
    this.nonces.committed(changes)
  }

  stateReplaced(): void {}

  private recordEntry(index: number, record: Buffer): void {
    const decoded = EntryRecord.decode(groupId, index as LogIndex, record)
    // The copied disk may contain a damaged entry.
    if (Result.isFailure(decoded) || decoded.success.kind !== "normal") return
    const { data, term } = decoded.success
    const body = ProposalEnvelope.bodyOf(data)!
    const place = { groupId, term, index: index as LogIndex }
    const opened = RaftEnvelope.open({ ...place, keys: (id) => this.raftKeys.get(id) }, body)
    const payload = Payload.decode(Result.getOrElse(opened, () => body))
    if (Result.isSuccess(payload)) this.nonces.proposed(payload.success)
    if (Result.isFailure(opened)) return
    this.sealedCount += 1
    this.nonces.sealed("raft", body, () => `${term}/${index}`)
  }

  private learnKeys(record: Uint8Array): void {
    const { keys } = Result.getOrThrow(SidecarRecord.decodeRecord(groupId, record))
    const { keks } = this.cluster
    for (const row of keys) {
      if (row.purpose !== "raft" || this.raftKeys.has(row.id)) continue
      this.raftKeys.set(row.id, unwrapped(keks, row, row.wrapped))
    }
  }
}
