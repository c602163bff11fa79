import { describe, expect, it } from "vitest"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import type { KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import { AppendGuard } from "../../../../src/domain/replication/engine/AppendGuard.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const marker = Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId: 9 as KeyId })
const rotation = Command.encode({ _tag: "Retire", keyId: 9 as KeyId })

const entry = (index: number, body: Uint8Array, kind: Entry["kind"] = "normal"): Entry => ({
  index: index as LogIndex,
  term: 1 as Term,
  kind,
  data: ProposalEnvelope.encode({ proposalId: 1n, body })
})

const at = (index: number) => index as LogIndex
const plain = { toBeSealed: false }
const sealed = { toBeSealed: true }

describe("AppendGuard, which decides whether new log entries must be encrypted (SPEC §10),", () => {
  it("admits only plaintext entries while the log has no cutover marker", () => {
    const guard = new AppendGuard({ isCutOver: false })
    guard.appended([entry(1, rotation), entry(2, Buffer.from([0, 0]))])
    expect([guard.letsIn(plain), guard.letsIn(sealed)]).toEqual([true, false])
  })

  it("refuses plaintext entries as soon as a cutover marker is proposed, and still after the marker is appended and applied", () => {
    const guard = new AppendGuard({ isCutOver: false })
    guard.proposed(at(5), marker)
    expect([guard.letsIn(plain), guard.letsIn(sealed)]).toEqual([false, true])
    guard.appended([entry(5, marker)])
    expect(guard.letsIn(plain)).toBe(false)
    guard.applied(at(5), { isCutOver: true })
    expect([guard.letsIn(plain), guard.letsIn(sealed)]).toEqual([false, true])
  })

  it("admits plaintext entries again after the cutover marker is truncated from the log, or is applied without causing a cutover", () => {
    const guard = new AppendGuard({ isCutOver: false })
    guard.appended([entry(4, Buffer.from([0, 0])), entry(5, marker)])
    guard.appended([entry(5, rotation)])
    expect(guard.letsIn(plain)).toBe(true)
    guard.appended([entry(6, marker)])
    guard.applied(at(6), { isCutOver: false })
    expect(guard.letsIn(plain)).toBe(true)
  })

  it("ignores the bytes of a cutover marker in a registration or membership entry", () => {
    const guard = new AppendGuard({ isCutOver: false })
    guard.appended([entry(1, marker, "registration"), entry(2, marker, "membership")])
    expect(guard.markerCounts).toBe(false)
  })

  it("reports a pending cutover marker exactly when an unapplied entry holds one, over random appends, truncations and applies", () => {
    const numbers = seededNumbers(5)
    for (let run = 0; run < 50; run++) {
      const guard = new AppendGuard({ isCutOver: false })
      let log: ReadonlyArray<boolean> = []
      let applied = 0
      for (let step = 0; step < 60; step++) {
        if (numbers.below(3) === 0 && applied < log.length) {
          applied += 1
          guard.applied(at(applied), { isCutOver: false })
        } else {
          const keep = applied + numbers.below(log.length - applied + 1)
          const added = Array.from({ length: 1 + numbers.below(3) }, () => numbers.below(4) === 0)
          log = [...log.slice(0, keep), ...added]
          const entries = added.map((isMarker, offset) =>
            entry(keep + 1 + offset, isMarker ? marker : rotation)
          )
          guard.appended(entries)
        }
        expect(guard.markerCounts).toBe(log.slice(applied).includes(true))
      }
    }
  })
})
