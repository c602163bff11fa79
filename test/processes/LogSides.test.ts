/** Checks that `LogSides` reports an entry on the wrong side of the cutover marker. */

import { describe, expect, it } from "vitest"
import * as LogSides from "../../scripts/processes/LogSides.ts"
import type { KeyId, LogIndex, ProposalId } from "../../src/domain/Ids.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import { SessionId } from "../../src/domain/replication/log/Request.ts"
import type { EntryKind } from "../../src/domain/replication/raft/Entry.ts"
import * as Samples from "../domain/encryption/Samples.ts"
import * as Encoders from "../support/Encoders.ts"

const { groupId, keyId, raftKey: key } = Samples
const marker = { cutoverIndex: 70, raftKeyId: keyId }

const entry = (index: number, body: Uint8Array, kind: EntryKind = "normal") => ({
  ...{ index: index as LogIndex, kind },
  data: ProposalEnvelope.encode({ proposalId: 1n as ProposalId, body })
})
const payload = Payload.encode({
  _tag: "OpenSession",
  sessionId: SessionId.make("00".repeat(16))
})
const markerBody = Payload.encode({ _tag: "EnableRaftEnvelope", raftKeyId: keyId })
const plain = (index: number) => entry(index, payload)
const sealed = (index: number) => {
  const place = { groupId, term: Samples.term(1), index: Samples.index(index) }
  return entry(index, Encoders.sealEntry({ ...place, key }, payload))
}
const noop = { index: 72 as LogIndex, kind: "noop", data: new Uint8Array() } as const
const good = [plain(68), plain(69), entry(70, markerBody), sealed(71), noop, sealed(73)]

const sidesOf = (entries: Parameters<typeof LogSides.sidesOf>[1], at = marker) =>
  LogSides.sidesOf("n1", entries, at)
const findings = (...args: Parameters<typeof sidesOf>) => LogSides.findings([sidesOf(...args)])

describe("the check that a log is plaintext up to the cutover marker and encrypted after it", () => {
  it("accepts a correct log, and counts the entries before and after the marker", () => {
    expect(sidesOf(good)).toEqual({
      ...{ nodeName: "n1", hasMarker: true, below: 2, above: 2, misplaced: [] }
    })
    expect(findings(good)).toEqual([])
    expect(LogSides.undecided([sidesOf(good)])).toEqual([])
  })
})

describe("the check that a log is encrypted only after the cutover marker reports", () => {
  it.each([
    ["a plaintext entry above the marker", good.with(3, plain(71)), "71 is plain"],
    ["a sealed entry below the marker", good.with(1, sealed(69)), "69 is sealed"],
    ["another plaintext entry at the marker's index", good.with(2, plain(70)), "70 is plain"],
    [
      "a noop at the marker's index",
      good.with(2, { ...noop, index: 70 as LogIndex }),
      "70 is neither"
    ],
    ["a sealed entry at the marker's index", good.with(2, sealed(70)), "70 is sealed"],
    [
      "garbage above the marker",
      good.with(3, entry(71, new Uint8Array(40).fill(255))),
      "71 is neither"
    ],
    [
      "a truncated entry above the marker",
      good.with(3, entry(71, new Uint8Array())),
      "71 is neither"
    ]
  ])("a misplaced entry: %s", (_what, entries, finding) => {
    expect(findings(entries)).toEqual([
      expect.stringMatching(`^1 entries in the log of n1 are on the wrong side .*: ${finding}`)
    ])
  })

  it("an entry that is encrypted with a different DEK than the marker names", () => {
    expect(findings(good, { ...marker, raftKeyId: (keyId + 1) as KeyId })).toEqual([
      expect.stringContaining("71 is neither plain nor sealed under the raft key, 73 is neither")
    ])
  })

  it("a marker that is not at the reported cutover index", () => {
    expect(findings(good, { ...marker, cutoverIndex: 69 })).toEqual([
      expect.stringContaining("69 is plain, 70 is plain")
    ])
  })
})

describe("the check that logs are encrypted only after the cutover marker", () => {
  it.each([
    ["is compacted beyond the marker", good.slice(3)],
    ["is compacted up to the marker", good.slice(2)],
    ["ends at the marker", good.slice(0, 3)]
  ])(
    "is undecided if a log %s, unless another node's log has entries on both sides of the marker",
    (_what, entries) => {
      expect(LogSides.undecided([sidesOf(entries)])).toHaveLength(1)
      expect(LogSides.undecided([sidesOf(entries), sidesOf(good)])).toEqual([])
    }
  )
})
