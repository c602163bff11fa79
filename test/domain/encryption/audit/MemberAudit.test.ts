/** SPEC §18: the list of what remains includes every finding and everything that is unknown. */
import { expect, it } from "vitest"
import * as MemberAudit from "../../../../src/domain/encryption/audit/MemberAudit.ts"

const none = { clearCount: 0, unreadableCount: 0, sealed: [] }
const clean = {
  entries: none,
  values: none,
  results: none,
  sealsNames: true,
  remains: []
} as unknown as MemberAudit.MemberAudit

it.each([
  [{}, []],
  [{ entries: { ...none, clearCount: 2 } }, [{ what: "entries", count: 2 }]],
  [{ values: { ...none, clearCount: 2 } }, [{ what: "values", count: 2 }]],
  [{ results: { ...none, clearCount: 2 } }, [{ what: "results", count: 2 }]],
  [{ results: { ...none, unreadableCount: 1 } }, [{ what: "unreadable", count: 1 }]],
  [{ entries: { ...none, unreadableCount: 1 } }, [{ what: "unreadable", count: 1 }]],
  [
    { names: { ...none, unreadableCount: 1 }, sealsNames: true },
    [{ what: "unreadable", count: 1 }]
  ],
  [{ sealsNames: false }, [{ what: "level" }]],
  [{ sealsNames: undefined }, [{ what: "level" }]],
  [
    { names: { ...none, clearCount: 2 }, sealsNames: false },
    [{ what: "names", count: 2 }, { what: "level" }]
  ],
  [{ nodeKey: { isSealed: false, isSealable: false } }, [{ what: "nodeKey", count: 1 }]],
  [{ logMayKeep: "notWrittenAnew" }, [{ what: "logFile", reason: "notWrittenAnew" }]],
  [{ stateMayKeep: "lastClearUnknown" }, [{ what: "stateFile", reason: "lastClearUnknown" }]],
  [
    { remains: [{ path: "state/1", kind: "otherState" }] },
    [{ what: "otherState", path: "state/1" }]
  ]
] as const)(
  "a member's encryption audit lists each place that may still hold plaintext: the audit data %o gives the list %o",
  (findings, remaining) => {
    expect(MemberAudit.leftOf({ ...clean, ...findings } as MemberAudit.MemberAudit)).toEqual(
      remaining
    )
  }
)
