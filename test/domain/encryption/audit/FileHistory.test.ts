/** SPEC §18: when the file of a store counts as clean. */
import { describe, expect, it } from "vitest"
import * as FileHistory from "../../../../src/domain/encryption/audit/FileHistory.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"

const at = (index: number) => index as LogIndex

describe("the audit of the state file for leftover plaintext", () => {
  const clean = {
    isSealedFromStart: false,
    clearCount: 0,
    storageEnvelopeIndex: at(10),
    cleanSince: at(50),
    writtenAnew: at(50)
  }

  it("reports the file as clean if it was created after the last plaintext value was encrypted", () => {
    expect(FileHistory.whyStateMayKeep(clean)).toBeUndefined()
    expect(FileHistory.whyStateMayKeep({ ...clean, writtenAnew: at(51) })).toBeUndefined()
  })

  it("reports the file as clean if the cluster was encrypted from the start, unless a value is plaintext", () => {
    const neverAnew = { ...clean, isSealedFromStart: true, writtenAnew: undefined }
    expect(FileHistory.whyStateMayKeep(neverAnew)).toBeUndefined()
    expect(FileHistory.whyStateMayKeep({ ...neverAnew, clearCount: 1 })).toBe("holdsClear")
  })

  it.each([
    ["notEncrypted", { storageEnvelopeIndex: at(0) }],
    ["holdsClear", { clearCount: 1 }],
    ["notWrittenAnew", { writtenAnew: undefined }],
    ["lastClearUnknown", { cleanSince: undefined }],
    ["notWrittenAnew", { isSealedFromStart: true, mayKeepNames: true, writtenAnew: undefined }],
    ["writtenAnewTooEarly", { mayKeepNames: true }],
    ["writtenAnewTooEarly", { writtenAnew: at(49) }]
  ] as const)(
    "reports that the file may hold plaintext if one condition for a clean file fails: reason %s",
    (reason, wrong) => {
      expect(FileHistory.whyStateMayKeep({ ...clean, ...wrong })).toBe(reason)
    }
  )
})

describe("the audit of the log file for leftover plaintext", () => {
  const clean = {
    isSealedFromStart: false,
    clearCount: 0,
    cutoverIndex: at(12),
    writtenAnew: at(13)
  }

  it("reports the file as clean if it has only ever held entries above the cutover marker", () => {
    expect(FileHistory.whyLogMayKeep(clean)).toBeUndefined()
  })

  it("reports the file as clean if the cluster was encrypted from the start, unless an entry is plaintext", () => {
    const neverAnew = { ...clean, isSealedFromStart: true, writtenAnew: undefined }
    expect(FileHistory.whyLogMayKeep(neverAnew)).toBeUndefined()
    expect(FileHistory.whyLogMayKeep({ ...neverAnew, clearCount: 1 })).toBe("holdsClear")
  })

  it.each([
    ["notEncrypted", { cutoverIndex: at(0) }],
    ["holdsClear", { clearCount: 1 }],
    ["notWrittenAnew", { writtenAnew: undefined }],
    ["writtenAnewTooEarly", { writtenAnew: at(12) }]
  ] as const)(
    "reports that the file may hold plaintext if one condition for a clean file fails: reason %s",
    (reason, wrong) => {
      expect(FileHistory.whyLogMayKeep({ ...clean, ...wrong })).toBe(reason)
    }
  )
})
