/**
 * SPEC §11: entries are applied atomically, in order and once, however they are split into runs. An entry
 * that fails changes nothing.
 */

import { describe, expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import type { DataKey } from "../../../../src/domain/encryption/DataKey.ts"
import type { KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as Encoders from "../../../support/Encoders.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import {
  clusterId,
  groupId,
  holding,
  raftKey,
  raftKeyId,
  stateOnDisk,
  storageKey,
  storageKeyId,
  text
} from "./Replica.ts"

const term = 2 as Term
const wrapped = Buffer.alloc(61, 1)

const put = (key: string, value: string) =>
  Payload.encodeRequests([
    {
      session: undefined,
      content: KvCommand.encode({ _tag: "Put", key: text(key), value: text(value) })
    }
  ])

const bootstrap = Command.encode({
  _tag: "Bootstrap",
  storage: { keyId: storageKeyId, wrapped },
  raft: { keyId: raftKeyId, wrapped },
  writers: []
})
const enableStorage = Command.encode({ _tag: "EnableStorageEnvelope", storageKeyId })
const marker = Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId })

const entry = (index: number, body: Uint8Array): Entry => ({
  index: index as LogIndex,
  term,
  kind: "normal",
  data: ProposalEnvelope.encode({ proposalId: BigInt(index), body })
})

/** Returns an entry that is sealed for `index` and placed at index `at`. */
const sealedEntry = (index: number, body: Uint8Array, at = index): Entry => {
  const place = { groupId, term, index: index as LogIndex }
  return entry(at, Encoders.sealEntry({ key: raftKey, ...place }, body))
}

const noop = (index: number): Entry => ({
  index: index as LogIndex,
  term,
  kind: "noop",
  data: Buffer.alloc(0)
})

function replica(held: Array<DataKey> = [storageKey, raftKey]) {
  const { contents, disk, store } = stateOnDisk()
  const flags: Array<number> = []
  const log = { format: 1 }
  const applier: Applier = new Applier(
    {
      groupId,
      keys: (id) => holding(...held)(id),
      machine: KvMachine,
      store,
      counters: new Counters(),
      logFormat: () => log.format,
      onCutOver: () => flags.push(applier?.position.index ?? -1)
    },
    ReplicatedState.initial({ groupId, clusterId })
  )
  return { applier, contents, disk, flags, held, log, store }
}

/** A log with plaintext and sealed entries. Phase 2 begins at entry 5. */
const history: ReadonlyArray<Entry> = [
  noop(1),
  entry(2, put("a", "plain")),
  entry(3, bootstrap),
  entry(4, enableStorage),
  entry(5, marker),
  sealedEntry(6, put("a", "sealed")),
  noop(7),
  sealedEntry(8, put("b", "sealed too"))
]

describe("the applier (SPEC §11)", () => {
  it("decrypts only entries strictly above the cutover index, even if one call applies entries on both sides", () => {
    const { applier } = replica()
    const run = applier.apply(history)
    expect(run.failure).toBeUndefined()
    expect(run.outcomes).toHaveLength(history.length)
    expect(applier.sidecar.raftEnvelopeCutoverIndex).toBe(5)
    expect(applier.position).toMatchObject({ index: 8, term })
    expect(applier.revision).toBe(3)
  })

  it("reaches the same state however the entries are split across calls", () => {
    const whole = replica()
    whole.applier.apply(history)
    const numbers = seededNumbers(4)
    for (let round = 0; round < 60; round++) {
      const split = replica()
      for (let from = 0; from < history.length; ) {
        const until = from + 1 + numbers.below(history.length - from)
        expect(split.applier.apply(history.slice(from, until)).failure).toBeUndefined()
        from = until
      }
      expect(split.contents()).toEqual(whole.contents())
    }
  })

  it("stops applying entries when its time budget is used up, but applies at least one whole entry in each call", () => {
    const whole = replica()
    whole.applier.apply(history)
    const { applier, contents } = replica()
    for (let from = 0; from < history.length; from += 1) {
      const run = applier.apply(history.slice(from), () => true)
      expect(run).toMatchObject({ outcomes: [{}], missingKeys: [], failure: undefined })
    }
    expect(contents()).toEqual(whole.contents())
  })

  it("applies all entries before an entry whose DEKs are not loaded, even if its time budget runs out at that entry", () => {
    const { applier } = replica([])
    let looks = 0
    const run = applier.apply(history, () => ++looks > 2)
    expect(run.outcomes).toHaveLength(2)
    expect(run.missingKeys).toHaveLength(2)
  })

  it("stops applying entries once their results reach runAnswerBytesMax, and applies the rest in later calls", () => {
    const { applier } = replica()
    const value = "v".repeat(Limits.valueBytesMax)
    const request = (command: KvCommand.Command) => ({
      session: undefined,
      content: KvCommand.encode(command)
    })
    const reads = Payload.encodeRequests(
      Array.from({ length: 5 }, () => request({ _tag: "Get", key: text("a") }))
    )
    const entries = [1, 2, 3, 4, 5].map((index) =>
      entry(index, index === 1 ? put("a", value) : reads)
    )
    const most = Limits.runAnswerBytesMax / Limits.valueBytesMax
    for (let from = 0; from < entries.length; ) {
      const { failure, missingKeys, outcomes } = applier.apply(entries.slice(from))
      expect([failure, missingKeys]).toEqual([undefined, []])
      const answers = outcomes.flatMap((each) => (each._tag === "Results" ? each.results : []))
      expect(answers.length).toBeLessThan(most + 5)
      expect(outcomes.length).toBeGreaterThan(0)
      from += outcomes.length
    }
    expect(applier.position.index).toBe(5)
  })

  it("sets the wrap flag before its applied index advances to the cutover marker", () => {
    const { applier, flags } = replica()
    applier.apply(history.slice(0, 4))
    expect(flags).toEqual([])
    applier.apply(history.slice(4, 5))
    expect(flags).toEqual([4])
    expect(applier.position.index).toBe(5)
  })

  it.each([
    { appliedCount: 3, expected: [] },
    { appliedCount: 4, expected: [] },
    { appliedCount: 5, expected: ["startUp"] }
  ])(
    "sets the wrap flag at start-up only if the cutover marker at index 5 was applied: applied index $appliedCount",
    (given) => {
      const { applier, store } = replica()
      applier.apply(history.slice(0, given.appliedCount))
      const loaded = ReplicatedState.load(store.reader, groupId)
      if (loaded._tag === "Failure" || loaded.success === undefined) return expect.unreachable()
      const causes: Array<string> = []
      const counters = new Counters()
      const keys = holding(storageKey, raftKey)
      const parts = { counters, groupId, keys, logFormat: () => 1, machine: KvMachine, store }
      new Applier({ ...parts, onCutOver: (cause) => causes.push(cause) }, loaded.success)
      expect(causes).toEqual(given.expected)
    }
  )

  it("does not apply a RaiseLevel entry until the log's format version has been raised, which locks out earlier releases", () => {
    const { applier, log } = replica()
    const level = Payload.encode({ _tag: "RaiseLevel", level: 2, pins: new Map() })
    const entries = [noop(1), entry(2, level), noop(3)]
    const before = applier.apply(entries)
    expect([before.outcomes.length, before.missingFormat]).toEqual([1, 2])
    expect([applier.position.index, applier.members.level]).toEqual([1, 1])
    log.format = 2
    const { missingFormat, outcomes } = applier.apply(entries.slice(1))
    expect(missingFormat).toBeUndefined()
    expect(outcomes[0]).toEqual({ _tag: "Level", outcome: { _tag: "Applied" } })
    expect(applier.members.level).toBe(2)
  })

  it("rolls back a failed entry, applies no later entry, and keeps all earlier entries", () => {
    for (const [bad, failure] of [
      [sealedEntry(9, put("c", "x"), 7), { _tag: "RaftUnwrapFailed", reason: "tagMismatch" }],
      [entry(7, put("c", "plain")), { _tag: "RaftUnwrapFailed", index: 7 }],
      [entry(7, enableStorage), { _tag: "RaftUnwrapFailed", index: 7 }],
      [sealedEntry(7, Buffer.from([0x7f])), { _tag: "ApplyFailed", reason: "unknownOpcode" }],
      [sealedEntry(7, Buffer.from([0, 0, 1])), { _tag: "ApplyFailed", reason: "malformed" }],
      [
        { ...noop(7), kind: "normal" },
        { _tag: "ApplyFailed", reason: "badEnvelope" }
      ],
      [
        { ...noop(7), kind: "membership", data: Buffer.from([9]) },
        { _tag: "ApplyFailed", reason: "malformed" }
      ]
    ] as const) {
      const { applier, contents } = replica()
      const good = replica()
      good.applier.apply(history.slice(0, 6))
      const run = applier.apply([...history.slice(0, 6), bad, history[7]!])
      expect(run.outcomes).toHaveLength(6)
      expect(run.failure).toMatchObject({ ...failure, term })
      expect(applier.position.index).toBe(6)
      expect(contents()).toEqual(good.contents())
    }
  })

  it("rolls back a whole batch if its last request fails", () => {
    const { applier, contents } = replica()
    const before = contents()
    const body = Payload.encodeRequests([
      {
        session: undefined,
        content: KvCommand.encode({ _tag: "Put", key: text("k"), value: text("v") })
      },
      { session: undefined, content: Buffer.from([0xee]) }
    ])
    expect(applier.apply([entry(1, body)]).failure).toMatchObject({ reason: "malformed" })
    expect(contents()).toEqual(before)
  })

  it("stops before an entry that introduces DEKs which are not loaded, reports them, and continues once they are loaded", () => {
    const { applier, held } = replica([])
    const first = applier.apply(history)
    expect(first.outcomes).toHaveLength(2)
    expect(first.missingKeys.map(({ id }) => id)).toEqual([storageKeyId, raftKeyId])
    expect(applier.position.index).toBe(2)
    held.push(storageKey, raftKey)
    const second = applier.apply(history.slice(2))
    expect(second).toMatchObject({ missingKeys: [], failure: undefined })
    expect(applier.position.index).toBe(8)
  })

  it("refuses an encryption command that is premature, repeated or stale, and continues with the next entry", () => {
    const { applier } = replica()
    const stale = Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId: 1 as KeyId })
    const run = applier.apply([
      entry(1, marker),
      entry(2, bootstrap),
      entry(3, bootstrap),
      entry(4, marker),
      entry(5, enableStorage),
      entry(6, stale),
      entry(7, marker)
    ])
    expect(run.outcomes.map((outcome) => "outcome" in outcome && outcome.outcome._tag)).toEqual([
      "NotBootstrapped",
      "Applied",
      "AlreadyBootstrapped",
      "StorageEnvelopeNotEnabled",
      "Applied",
      "Stale",
      "Applied"
    ])
    expect(applier.sidecar.raftEnvelopeCutoverIndex).toBe(7)
    const again = applier.apply([sealedEntry(8, marker)])
    expect(again.outcomes).toEqual([
      { _tag: "Encryption", outcome: { _tag: "AlreadyActive", index: 7 } }
    ])
  })

  it("throws if an entry is skipped or repeated", () => {
    const { applier } = replica()
    expect(() => applier.apply([noop(2)])).toThrow("in order")
    applier.apply([noop(1)])
    expect(() => applier.apply([noop(1)])).toThrow("in order")
    expect(applier.position.index).toBe(1)
  })
})

describe("restoring the applier from a snapshot (SPEC §13, §16)", () => {
  /** Returns the state of another replica after it applies these entries. */
  const stateAfter = (entries: ReadonlyArray<Entry>) => {
    const { applier, store } = replica()
    applier.apply(entries)
    return { state: ReplicatedState.load(store.reader, groupId), applier }
  }

  it("sets the wrap flag before the applied index advances if the snapshot is past the cutover, and continues from the snapshot's index", () => {
    const { state } = stateAfter(history.slice(0, 6))
    if (state._tag === "Failure" || state.success === undefined) throw new Error("no state")
    const { applier, flags } = replica()
    applier.apply(history.slice(0, 2))
    applier.restore(state.success)
    expect(flags, "set while the applied index was still that of before").toEqual([2])
    expect(applier.position.index).toBe(6)
    expect(applier.sidecar.raftEnvelopeCutoverIndex).toBe(5)
    expect(applier.apply(history.slice(6)).outcomes).toHaveLength(2)
  })

  it("does not set the wrap flag if the snapshot precedes the cutover, and throws if the snapshot is not newer than the state", () => {
    const { state } = stateAfter(history.slice(0, 4))
    if (state._tag === "Failure" || state.success === undefined) throw new Error("no state")
    const { applier, flags } = replica()
    applier.restore(state.success)
    expect(flags).toEqual([])
    expect(() => applier.restore(state.success!)).toThrow()
  })
})
