/**
 * I7, I8 and I12 of SPEC §19: above the effective marker, every normal entry is sealed and no client data
 * appears in plaintext. At and below the marker, no entry is sealed. Checked on every log write, including
 * writes that fail or are torn.
 *
 * The log's prefix determines which marker is effective, so the encryption state is stored per position
 * (term, index). All logs agree on a position (I2), so each position is checked once.
 */
import * as Result from "effect/Result"
import * as Command from "../../../src/domain/encryption/Command.ts"
import * as RaftEnvelope from "../../../src/domain/encryption/RaftEnvelope.ts"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import * as Payload from "../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../src/domain/replication/raft/Entry.ts"
import type { Findings } from "../Findings.ts"
import * as PrefixEncryption from "../PrefixEncryption.ts"
import { groupId, type Written, writtenOf } from "../SimulatedDisk.ts"
import type { NoncesOnce } from "./NoncesOnce.ts"

/** A substring of every value that a client writes. */
export const canary = Buffer.from("value ")

interface CheckedEntry {
  readonly checksum: number
  readonly encryption: PrefixEncryption.PrefixEncryption
}

export class SealedAboveMarker {
  private readonly checkedEntries = new Map<string, CheckedEntry>()
  private readonly findings: Findings
  private readonly nonces: NoncesOnce
  private readonly cluster: PrefixEncryption.Cluster
  /** Called when a marker is sent to any log, whether or not it is effective. */
  onMarker: (position: { readonly term: number; readonly index: number }) => void = () => {}
  /** The number of sealed entries seen. */
  sealedCount = 0

  constructor(findings: Findings, nonces: NoncesOnce, cluster: PrefixEncryption.Cluster) {
    this.findings = findings
    this.nonces = nonces
    this.cluster = cluster
  }

  /** Returns the encryption state at this position, or `undefined` if no log ever received the entry. */
  at(position: { readonly term: number; readonly index: number }) {
    if (position.index === 0) return PrefixEncryption.initial
    return this.checkedEntries.get(`${position.term}/${position.index}`)?.encryption
  }

  /** `previousTerm` is the term of the entry that precedes `entries` in this log. */
  given(
    name: string,
    entries: ReadonlyArray<{ readonly index: LogIndex; readonly record: Buffer }>,
    previousTerm: number
  ): void {
    let before = { term: previousTerm, index: (entries[0]?.index ?? 1) - 1 }
    for (const { index, record } of entries) {
      const written = writtenOf(record)
      const position = { term: written.term, index }
      this.recordEntry(name, { index, record, written }, before)
      before = position
    }
  }

  private recordEntry(
    name: string,
    { index, record, written }: { index: LogIndex; record: Buffer; written: Written },
    before: { readonly term: number; readonly index: number }
  ): void {
    const position = `${written.term}/${index}`
    const checked = this.checkedEntries.get(position)
    if (checked?.checksum === written.checksum) return
    const prefix = this.at(before)
    const unknown = `${name} receives ${position} after the unknown entry ${before.term}/${before.index}`
    if (!this.findings.expect(prefix !== undefined, "I2", () => unknown)) return
    const entry = Result.getOrThrow(EntryRecord.decode(groupId, index, record))
    const encryption = this.checkEntry(name, entry, record, prefix!)
    if (checked === undefined)
      this.checkedEntries.set(position, { checksum: written.checksum, encryption })
  }

  /** Checks the entry and returns the encryption state after it. */
  private checkEntry(
    name: string,
    { data, index, kind, term }: Entry,
    record: Buffer,
    prefix: PrefixEncryption.PrefixEncryption
  ): PrefixEncryption.PrefixEncryption {
    const { cutoverIndex, raftKeys } = prefix
    const isAbove = cutoverIndex !== 0 && index > cutoverIndex
    const where = () => `at ${term}/${index} in the log of ${name}, marker at ${cutoverIndex}`
    const hasNoPlaintext = !isAbove || !record.includes(canary)
    this.findings.expect(hasNoPlaintext, "I12", () => `a plaintext value ${where()}`)
    if (kind !== "normal") return prefix
    const body = ProposalEnvelope.bodyOf(data)!
    const keys = (id: number) => raftKeys.get(id)
    const opened = RaftEnvelope.open({ keys, groupId, term, index }, body)
    if (Result.isSuccess(opened)) {
      this.sealedCount += 1
      this.nonces.sealed("raft", body, () => `${term}/${index}`)
      this.findings.expect(isAbove, "I8", () => `sealed ${where()}`)
      this.recordNonces(Payload.decode(opened.success))
      return PrefixEncryption.after(prefix, { index, payload: opened.success }, this.cluster)
    }
    if (Command.isEnableRaftEnvelope(body)) this.onMarker({ term, index })
    this.findings.expect(!isAbove, "I7", () => `not sealed (${opened.failure.reason}) ${where()}`)
    const payload = Payload.decode(body)
    this.recordNonces(payload)
    this.findings.expect(payload._tag === "Success", "I8", () => `no plaintext payload ${where()}`)
    return PrefixEncryption.after(prefix, { index, payload: body }, this.cluster)
  }

  private recordNonces(payload: ReturnType<typeof Payload.decode>): void {
    if (Result.isSuccess(payload)) this.nonces.proposed(payload.success)
  }
}
