/** SPEC §11, §18: the audit examines every entry, even if the log is compacted meanwhile. */
import { describe, expect, it } from "vitest"
import { LogAudit } from "../../../../src/domain/encryption/audit/LogAudit.ts"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import type { WrappedKey } from "../../../../src/domain/encryption/SidecarState.ts"
import type { ClusterId, GroupId, KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import { LogCorrupted } from "../../../../src/domain/replication/log/Errors.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry, EntryKind } from "../../../../src/domain/replication/raft/Entry.ts"

const groupId = 0 as GroupId
const raftKeyId = 9 as KeyId

const entry = (index: number, body: Uint8Array, kind: EntryKind = "normal"): Entry => ({
  index: index as LogIndex,
  term: 1 as Term,
  kind,
  data: kind === "normal" ? ProposalEnvelope.encode({ proposalId: 1n as never, body }) : body
})
const clear = Buffer.from("in clear")
/** Returns bytes that begin like every envelope: version, flag, key id. */
const sealed = (keyId: number) => Buffer.concat([Buffer.of(1, 0, 0, 0, 0, keyId), Buffer.alloc(40)])

const keyOf = (id: number) =>
  ({ id, purpose: "raft", createdIndex: 1, wrapped: new Uint8Array(1) }) as WrappedKey

/** Returns a state that is cut over at `cutover` and applied up to `applied`. */
const stateOf = ({ applied, cutover }: { applied: number; cutover: number }) => {
  const state = ReplicatedState.initial({ groupId, clusterId: "1".repeat(32) as ClusterId })
  const active = { storage: 8 as KeyId, raft: raftKeyId }
  const storageEnvelopeIndex = 1 as LogIndex
  state.sidecar = { ...state.sidecar, keys: [7, 9].map(keyOf), active, storageEnvelopeIndex }
  if (cutover <= applied) {
    state.sidecar = { ...state.sidecar, raftEnvelopeCutoverIndex: cutover as LogIndex }
  }
  state.applied = { ...state.applied, index: applied as LogIndex }
  return state
}

/** A log whose first entries a test can drop. */
class Log {
  forgotten = 0
  damaged: ReadonlySet<number> = new Set()
  private readonly all: ReadonlyArray<Entry>

  constructor(all: ReadonlyArray<Entry>) {
    this.all = all
  }

  firstIndex = () => (this.forgotten + 1) as LogIndex
  lastIndex = () => this.all.length as LogIndex
  entries = (from: LogIndex, until: LogIndex, bytesMax: number) => {
    expect(from).toBeGreaterThan(this.forgotten)
    const page: Array<Entry> = []
    let bytes = 0
    for (let index = from as number; index < until; index++) {
      if (this.damaged.has(index)) {
        throw new LogCorrupted({ groupId, index, reason: "checksumMismatch" })
      }
      bytes += this.all[index - 1]!.data.length
      if (bytes > bytesMax && page.length > 0) break
      page.push(this.all[index - 1]!)
    }
    return page
  }
}

const runAudit = (audit: LogAudit) => {
  while (!audit.isComplete) audit.next()
  return audit.entries.count
}

describe("an encryption audit of the Raft log", () => {
  it("counts normal entries as plaintext up to the cutover marker, and as encrypted, per DEK, above the marker", () => {
    const log = new Log([
      entry(1, clear, "membership"),
      entry(2, clear, "noop"),
      entry(3, clear),
      entry(4, clear),
      entry(5, clear, "registration"),
      entry(6, sealed(9)),
      entry(7, sealed(9)),
      entry(8, sealed(7)),
      entry(9, clear, "noop")
    ])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 4, applied: 9 })))).toEqual({
      clearCount: 2,
      unreadableCount: 0,
      sealed: [
        { keyId: 7, count: 1 },
        { keyId: 9, count: 2 }
      ]
    })
  })

  it("counts an entry above the cutover marker as unreadable if it is plaintext or names an unknown DEK", () => {
    const text = entry(3, Buffer.from("a plain write, where none may be"))
    const log = new Log([entry(1, clear), entry(2, sealed(9)), text, entry(4, sealed(8))])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 1, applied: 4 })))).toEqual({
      clearCount: 1,
      unreadableCount: 2,
      sealed: [{ keyId: 9, count: 1 }]
    })
  })

  it("recognises a cutover marker that is not applied yet, and counts only later entries as encrypted", () => {
    const marker = Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId })
    const log = new Log([
      entry(1, sealed(9)),
      entry(2, clear),
      entry(3, marker),
      entry(4, sealed(9))
    ])
    // The marker itself holds no user data.
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 3, applied: 1 })))).toEqual({
      clearCount: 2,
      unreadableCount: 0,
      sealed: [{ keyId: 9, count: 1 }]
    })
  })

  it("counts a request, a batch and an entry that is too short as plaintext before the cutover", () => {
    const short = { ...entry(3, clear), data: Buffer.from("x") }
    const log = new Log([entry(1, Buffer.of(0)), entry(2, Buffer.of(1)), short])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 3, applied: 3 }))).clearCount).toBe(3)
  })

  it("accepts an unknown DEK in an entry that is not applied yet, but not a missing DEK", () => {
    const log = new Log([entry(1, clear), entry(2, sealed(8)), entry(3, sealed(0))])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 1, applied: 1 })))).toMatchObject({
      unreadableCount: 1,
      sealed: [{ keyId: 8, count: 1 }]
    })
  })

  it("ignores a cutover marker that was applied without effect", () => {
    const marker = Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId })
    const log = new Log([entry(1, clear), entry(2, marker), entry(3, sealed(9))])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 9, applied: 3 }))).clearCount).toBe(2)
  })

  it("counts every entry of a log that is too large for one read, and counts damaged entries as unreadable", () => {
    const large = Buffer.alloc(100_000, "clear")
    const log = new Log(Array.from({ length: 50 }, (_, at) => entry(at + 1, large)))
    log.damaged = new Set([1, 17, 18, 50])
    expect(runAudit(new LogAudit(log, stateOf({ cutover: 50, applied: 50 })))).toMatchObject({
      clearCount: 46,
      unreadableCount: 4
    })
  })

  it("skips entries that are compacted while it runs", () => {
    const large = Buffer.alloc(200_000, "clear")
    const log = new Log(Array.from({ length: 20 }, (_, at) => entry(at + 1, large)))
    const audit = new LogAudit(log, stateOf({ cutover: 20, applied: 20 }))
    audit.next()
    log.forgotten = 15
    expect(runAudit(audit).clearCount).toBe(6)
    const late = new LogAudit(log, stateOf({ cutover: 20, applied: 20 }))
    log.forgotten = 20
    expect(runAudit(late).clearCount).toBe(0)
  })
})
