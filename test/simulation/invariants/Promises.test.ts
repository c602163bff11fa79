/**
 * The checkers for watches, leases and locks accept correct behaviour, and name the guarantee that is
 * violated (SPEC §22, §23).
 */
import { describe, expect, it } from "vitest"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Value from "../../../src/domain/kv/Value.ts"
import { Changes, keyText } from "../../../src/domain/state/Changes.ts"
import { ChangesTold } from "./ChangesTold.ts"
import { LeasesKept } from "./LeasesKept.ts"
import { OneHolder } from "./OneHolder.ts"
import { none, shows } from "./Shown.ts"

describe("the simulator's checks of watches, leases and locks", () => {
  it("report a watcher that misses a change, receives a revision twice, or receives different changes than another watcher", () => {
    const put = (key: string, value: string) => ({
      _tag: "Put" as const,
      ...{ key: Buffer.from(key), value: Buffer.from(value), createRevision: 1 as Revision }
    })
    const set = (revision: number, ...changes: ReadonlyArray<ReturnType<typeof put>>) => ({
      ...{ revision: revision as Revision, changes }
    })
    const stored = (key: string, revision: number) => {
      const changes = new Changes()
      const bytes = Buffer.from("1")
      const at = revision as Revision
      const value = { bytes, isSealed: false, revision: at, createRevision: at }
      const row = { key: Buffer.from(key), value: Value.encode(value) }
      changes.set("kv", keyText(row.key), row)
      return changes
    }
    const both = [put("a", "1"), put("b", "1")]
    const violations: ReadonlyArray<(checker: ChangesTold) => void> = [
      (checker) => checker.heard("n1", 5, [set(4, ...both)]),
      (checker) => checker.heard("n2", 4, [set(4, put("a", "1"))]),
      (checker) => checker.heard("n2", 4, [set(4, put("a", "2"), put("b", "1"))]),
      (checker) => checker.heard("n2", 3, [set(5)]),
      (checker) => checker.committed(stored("c", 4)),
      (checker) => checker.committed(stored("c", 3)),
      (checker) => checker.forgotten(4, 5, 10_000)
    ]
    for (const wrong of violations) {
      const findings = none()
      const checker = new ChangesTold(findings)
      shows("watch", {
        findings,
        right: () => {
          checker.committed(stored("a", 4))
          expect(checker.heard("n1", 3, [set(2), set(4, ...both), set(6)])).toBe(7)
          expect(checker.heard("n2", 4, [set(4, ...both)])).toBe(5)
          checker.committed(stored("b", 4))
          checker.forgotten(4, 60, 10_000)
        },
        wrong: () => wrong(checker)
      })
    }
  })

  it("report a leased key that disappears before its lease expires, or still exists after the lease is revoked", () => {
    for (const isRevoked of [true, false]) {
      const findings = none()
      const leases = new LeasesKept(findings)
      shows("lease", {
        findings,
        right: () => {
          leases.keeps("k", 100)
          leases.seen("k", true, 50)
          leases.seen("k", false, 101)
          leases.keeps("k", 200)
          if (isRevoked) leases.ends("k")
          leases.seen("k", !isRevoked, 150)
        },
        wrong: () => leases.seen("k", isRevoked, 160)
      })
    }
  })

  it("report two simultaneous holders of a lock, and a fencing number that falls", () => {
    for (const isHeld of [true, false]) {
      const findings = none()
      const checker = new OneHolder(findings)
      shows("lock", {
        findings,
        right: () => {
          checker.takes("a", 3)
          checker.leaves()
          checker.takes("b", 5)
          if (!isHeld) checker.leaves()
        },
        wrong: () => checker.takes("a", isHeld ? 7 : 4)
      })
    }
  })
})
