import { describe, expect, it } from "vitest"
import * as Machine from "../../../../src/domain/encryption/cutover/CutoverMachine.ts"
import * as Preflight from "../../../../src/domain/encryption/cutover/Preflight.ts"
import * as Sidecar from "../../../../src/domain/encryption/SidecarState.ts"
import type { ClusterId, KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import { LeaderNotReady, SpaceLow } from "../../../../src/domain/replication/engine/Errors.ts"

const term = 3 as Term
const key = 7 as KeyId
const phase1: Sidecar.SidecarState = {
  ...Sidecar.initial("00".repeat(16) as ClusterId),
  active: { storage: 5 as KeyId, raft: key },
  storageEnvelopeIndex: 4 as LogIndex
}
const facts: Preflight.Facts = {
  state: Machine.idle,
  intake: { _tag: "Open", term },
  sidecar: phase1,
  markerCounts: false,
  spaceLow: undefined
}
const ready = { _tag: "Ready", term, raftKeyId: key } as const

const outcomeOf = (decision: Preflight.Decision): string =>
  decision._tag === "Refused" ? decision.refusal._tag : decision._tag

/** Each function breaks one precondition. They are in the order of SPEC §12, where the earlier check wins. */
const spoilers: ReadonlyArray<readonly [string, (facts: Preflight.Facts) => Preflight.Facts]> = [
  ["CutoverInFlight", (of) => ({ ...of, state: { _tag: "Draining", term } })],
  [
    "LeaderNotReady",
    (of) => ({ ...of, intake: { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) } })
  ],
  [
    "AlreadyActive",
    (of) => ({ ...of, sidecar: { ...of.sidecar, raftEnvelopeCutoverIndex: 9 as LogIndex } })
  ],
  [
    "EncryptionNotBootstrapped",
    (of) => ({ ...of, sidecar: { ...of.sidecar, active: { storage: 0, raft: 0 } as never } })
  ],
  [
    "StorageEnvelopeNotEnabled",
    (of) => ({ ...of, sidecar: { ...of.sidecar, storageEnvelopeIndex: 0 as LogIndex } })
  ],
  ["CutoverInFlight", (of) => ({ ...of, markerCounts: true })],
  ["SpaceLow", (of) => ({ ...of, spaceLow: new SpaceLow({ freeBytes: 1, freeBytesMin: 2 }) })]
]

describe("the check of preconditions before a cutover (SPEC §12)", () => {
  it("passes on a leader with storage encryption enabled, and returns the current term and raft DEK", () => {
    expect(Preflight.decide(facts)).toEqual(ready)
    expect(Preflight.decideAgain(ready, facts)).toEqual(ready)
  })

  it("reports the precondition that the specification lists first if two fail, also when the check is repeated", () => {
    for (const [first, [expected, spoil]] of spoilers.entries()) {
      for (const [, spoilToo] of spoilers.slice(first)) {
        const spoiled = spoil(spoilToo(facts))
        expect(outcomeOf(Preflight.decide(spoiled))).toBe(expected)
        expect(outcomeOf(Preflight.decideAgain(ready, spoiled))).toBe(expected)
      }
    }
  })

  it("fails when it is repeated if the term or the raft DEK has changed since the first check", () => {
    const later = { ...facts, intake: { _tag: "Open", term: 4 as Term } as const }
    expect(outcomeOf(Preflight.decideAgain(ready, later))).toBe("NotLeader")
    const active = { ...phase1.active, raft: 8 as KeyId }
    const rotated = { ...facts, sidecar: { ...phase1, active } }
    expect(outcomeOf(Preflight.decideAgain(ready, rotated))).toBe("RaftDekChanged")
  })
})
