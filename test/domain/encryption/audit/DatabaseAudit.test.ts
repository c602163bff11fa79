/** SPEC §25: when the snapshot of a log in a database counts as clean. */
import { expect, it } from "vitest"
import * as DatabaseAudit from "../../../../src/domain/encryption/audit/DatabaseAudit.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import { sealedNames } from "../../../../src/domain/membership/level/Level.ts"
import type { ReplicatedState } from "../../../../src/domain/replication/apply/ReplicatedState.ts"

const clean = {
  index: 20,
  sealedLevel: sealedNames,
  level: sealedNames,
  isSealedFromStart: false,
  resealing: { clearUntil: 20 }
}
const older = sealedNames - 1

it.each([
  ["sealed", "its values and names are encrypted", {}],
  ["sealed", "no value was ever plaintext", { isSealedFromStart: true, resealing: undefined }],
  ["sealed", "the cluster cannot encrypt names yet", { level: older, sealedLevel: older }],
  ["plaintext", "it has no key", { sealedLevel: undefined }],
  ["outdated", "it was taken before the rewrite ended", { index: 19 }],
  ["outdated", "no rewrite has begun", { resealing: undefined }],
  ["outdated", "the first rewrite is still running", { resealing: { clearUntil: 0 } }],
  ["outdated", "its names are plaintext", { sealedLevel: older }]
] as const)("the audit counts a database's snapshot as %s if %s", (kind, _, change) => {
  const { index, resealing, sealedLevel, ...members } = { ...clean, ...change }
  const snapshot = { index: index as LogIndex, sealedLevel }
  const contents = { firstIndex: 21 as LogIndex, leftoverPieceCount: 0, snapshot }
  const audit = DatabaseAudit.of(contents, { members, resealing } as ReplicatedState)
  expect(audit.snapshot).toBe(kind)
  expect(DatabaseAudit.leftOf(audit)).toEqual(kind === "sealed" ? [] : [{ what: "snapshot", kind }])
})
