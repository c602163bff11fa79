/**
 * The checkers for watches, leases and locks accept correct behaviour, and name the guarantee that is
 * violated (SPEC §22, §23).
 */
import { describe, expect, it } from "vitest"
import type { Revision } from "../../../src/domain/Ids.ts"
import { Changes, keyText } from "../../../src/domain/storage/Changes.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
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
})

describe("the simulator's check of locks", () => {
  /** The places 1 to 3 belong to the program `a`, and the place 4 to `b`. */
  const setUp = () => {
    const findings = none()
    const clock = { millis: 0 }
    const checker = new OneHolder(findings, () => clock.millis)
    for (const fencing of [1, 2, 3, 4])
      checker.joins({ program: fencing < 4 ? "a" : "b", fencing, leaseId: undefined })
    const remove = (...numbers: ReadonlyArray<number>) =>
      checker.removes(({ fencing }) => numbers.includes(fencing))
    return { checker, clock, findings, remove }
  }

  it.each([true, false])(
    "reports two simultaneous holders, and a fencing number that falls (held: %s)",
    (isHeld) => {
      const { checker, findings } = setUp()
      shows("lock", {
        findings,
        right: () => {
          checker.takes(1)
          checker.leaves(1)
          checker.takes(3)
          if (!isHeld) checker.leaves(3)
        },
        wrong: () => checker.takes(isHeld ? 4 : 2)
      })
    }
  )

  it("exempts a holder whose key was removed after it had entered, but not if the removal was refused", () => {
    const { checker, findings, remove } = setUp()
    shows("lock", {
      findings,
      right: () => {
        checker.takes(1)
        remove(1)(true)
        checker.takes(2)
        remove(2)(false)
      },
      wrong: () => checker.takes(4)
    })
  })

  it("dates an entry at the read that shows the key, and reports an entry without such a read", () => {
    const { checker, clock, findings, remove } = setUp()
    shows("lock", {
      findings,
      right: () => {
        remove(1, 4)(true)
        checker.reads("b", [{ createRevision: 4 }])
        clock.millis += 1
        checker.reads("a", [{ createRevision: 1 }, { createRevision: 4 }])
        checker.takes(1)
        checker.leaves(1)
      },
      wrong: () => checker.takes(4)
    })
  })

  it("exempts a hand-over within a program only until a release has found no key", () => {
    const { checker, clock, findings, remove } = setUp()
    shows("lock", {
      findings,
      right: () => {
        checker.takes(1)
        remove(1, 2, 3)(true)
        checker.takes(4)
        checker.leaves(1)
        checker.takes(2)
        checker.findsNoKey("a")
        clock.millis += 1
        checker.leaves(2)
      },
      wrong: () => checker.takes(3)
    })
  })
})
