/** SPEC §18: which findings of an audit are plaintext, and which only leave plaintext possible. */
import { expect, it } from "vitest"
import type { AuditedMember } from "../../../src/domain/server/api/AuditApi.ts"
import * as EncryptionAudit from "../../../src/layers/procedures/EncryptionAudit.ts"

const none = { clearCount: 0, unreadableCount: 0 }
const one = { ...none, clearCount: 1 }
const clean = { entries: none, values: none, results: none, remains: [], sealsNames: true }

it.each([
  [{ entries: one }, true],
  [{ values: one }, true],
  [{ results: one }, true],
  [{ names: one }, true],
  [{ nodeKey: { isSealed: false } }, true],
  [{ database: { snapshot: "plaintext", leftoverPieceCount: 0 } }, true],
  [{ nodeKey: { isSealed: false, isUnreadable: true } }, false],
  [{ database: { snapshot: "outdated", leftoverPieceCount: 1 } }, false],
  [{ values: { ...none, unreadableCount: 1 } }, false],
  [{ stateMayKeep: "notWrittenAnew" }, false],
  [{ remains: [{ path: "copy", kind: "unknown" }] }, false]
])("a member with %j is not clean, and has plaintext: %s", (findings, hasPlaintext) => {
  const member = { audit: { ...clean, ...findings } } as unknown as AuditedMember
  expect(EncryptionAudit.isCleanMember(member)).toBe(false)
  expect(EncryptionAudit.hasPlaintext(member)).toBe(hasPlaintext)
})
