/** SPEC §18: when the file of a store counts as clean. */
import { describe, expect, it } from "vitest"
import * as FileHistory from "../../../src/domain/audit/FileHistory.ts"
import type { LogIndex } from "../../../src/domain/Ids.ts"

const at = (index: number) => index as LogIndex

describe("the file of the state", () => {
  const clean = {
    isSealedFromStart: false,
    clearCount: 0,
    storageEnvelopeIndex: at(10),
    cleanSince: at(50),
    writtenAnew: at(50)
  }

  it("is clean if it was begun when the last value in clear was gone, or later", () => {
    expect(FileHistory.whyStateMayKeep(clean)).toBeUndefined()
    expect(FileHistory.whyStateMayKeep({ ...clean, writtenAnew: at(51) })).toBeUndefined()
  })

  it("is clean as it is in a cluster that began sealed, unless a value is in clear", () => {
    const neverAnew = { ...clean, isSealedFromStart: true, writtenAnew: undefined }
    expect(FileHistory.whyStateMayKeep(neverAnew)).toBeUndefined()
    expect(FileHistory.whyStateMayKeep({ ...neverAnew, clearCount: 1 })).toBe("holdsClear")
  })

  it.each([
    ["notEncrypted", { storageEnvelopeIndex: at(0) }],
    ["holdsClear", { clearCount: 1 }],
    ["notWrittenAnew", { writtenAnew: undefined }],
    ["lastClearUnknown", { cleanSince: undefined }],
    ["writtenAnewTooEarly", { writtenAnew: at(49) }]
  ] as const)("is not proven: %s", (reason, wrong) => {
    expect(FileHistory.whyStateMayKeep({ ...clean, ...wrong })).toBe(reason)
  })
})

describe("the file of the log", () => {
  const clean = {
    isSealedFromStart: false,
    clearCount: 0,
    cutoverIndex: at(12),
    writtenAnew: at(13)
  }

  it("is clean if it has never held an entry up to the marker", () => {
    expect(FileHistory.whyLogMayKeep(clean)).toBeUndefined()
  })

  it("is clean as it is in a cluster that began sealed, unless an entry is in clear", () => {
    const neverAnew = { ...clean, isSealedFromStart: true, writtenAnew: undefined }
    expect(FileHistory.whyLogMayKeep(neverAnew)).toBeUndefined()
    expect(FileHistory.whyLogMayKeep({ ...neverAnew, clearCount: 1 })).toBe("holdsClear")
  })

  it.each([
    ["notEncrypted", { cutoverIndex: at(0) }],
    ["holdsClear", { clearCount: 1 }],
    ["notWrittenAnew", { writtenAnew: undefined }],
    ["writtenAnewTooEarly", { writtenAnew: at(12) }]
  ] as const)("is not proven: %s", (reason, wrong) => {
    expect(FileHistory.whyLogMayKeep({ ...clean, ...wrong })).toBe(reason)
  })
})
