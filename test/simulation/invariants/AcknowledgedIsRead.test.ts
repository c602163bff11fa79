/** Tests the read checker with fixed histories (SPEC §19, I10). */
import { describe, expect, it } from "vitest"
import { Findings } from "../Findings.ts"
import { AcknowledgedIsRead } from "./AcknowledgedIsRead.ts"

const key = "w0"

/** Returns a checker for one register, with helpers that record writes and reads. */
function makeChecker() {
  const findings = new Findings(() => {})
  const reads = new AcknowledgedIsRead(findings)
  const written = (fate: "open" | "acknowledged" | "failed") =>
    reads.ended(key, reads.next(key), fate)
  const read = (number: number) => reads.end(reads.begin(key), number, "n1")
  return { findings, reads, written, read }
}

const isWrong = { violation: expect.stringMatching(/^I10: /) }

describe("the read checker, for acknowledged writes,", () => {
  it("accepts a read of the latest write, or of a missing key before any write", () => {
    const { findings, read, written } = makeChecker()
    read(0)
    written("acknowledged")
    read(1)
    written("acknowledged")
    read(2)
    read(2)
    expect(findings.violation).toBeUndefined()
  })

  it("reports a read of an overwritten value", () => {
    const { findings, read, written } = makeChecker()
    written("acknowledged")
    written("acknowledged")
    read(1)
    expect(findings).toMatchObject(isWrong)
  })

  it("reports a missing key", () => {
    const { findings, read, written } = makeChecker()
    written("acknowledged")
    read(0)
    expect(findings).toMatchObject(isWrong)
  })

  it("accepts an older value for a read that began before the acknowledgement", () => {
    const { findings, reads, written } = makeChecker()
    written("acknowledged")
    const early = reads.begin(key)
    written("acknowledged")
    reads.end(early, 1, "n1")
    expect(findings.violation).toBeUndefined()
  })

  it("reports an older value after a newer value was read", () => {
    const { findings, read, written } = makeChecker()
    written("acknowledged")
    written("open")
    read(2)
    read(1)
    expect(findings).toMatchObject(isWrong)
  })
})

describe("the read checker", () => {
  it("reports a value that no client wrote", () => {
    const { findings, read } = makeChecker()
    read(1)
    expect(findings).toMatchObject(isWrong)
  })

  it("reports a refused write that is read, before or after the refusal", () => {
    const after = makeChecker()
    after.written("failed")
    after.read(1)
    expect(after.findings).toMatchObject(isWrong)
    const before = makeChecker()
    const number = before.reads.next(key)
    before.read(number)
    expect(before.findings.violation).toBeUndefined()
    before.reads.ended(key, number, "failed")
    expect(before.findings).toMatchObject(isWrong)
  })
})

describe("a write with an unknown outcome", () => {
  it("may take effect late, and overwrite a later write", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("acknowledged")
    read(2)
    read(1)
    read(1)
    expect(findings.violation).toBeUndefined()
  })

  it("must not reappear after an acknowledged write has overwritten it", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    read(1)
    written("acknowledged")
    read(1)
    expect(findings).toMatchObject(isWrong)
  })

  it("must not reappear after the write that overwrote it was read", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("open")
    read(2)
    read(1)
    expect(findings.violation).toBeUndefined()
    read(2)
    expect(findings).toMatchObject(isWrong)
  })

  it("permanently replaces an acknowledged write if it is read after that write", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("acknowledged")
    read(1)
    expect(findings.violation).toBeUndefined()
    read(2)
    expect(findings).toMatchObject(isWrong)
  })

  it("may take effect between a later write and that write's answer", () => {
    const { findings, read, reads, written } = makeChecker()
    written("open")
    const later = reads.next(key)
    read(1)
    reads.ended(key, later, "acknowledged")
    read(1)
    read(1)
    expect(findings.violation).toBeUndefined()
  })

  it("may still be returned to a read that began before it was overwritten", () => {
    const { findings, read, reads, written } = makeChecker()
    written("open")
    written("open")
    const early = reads.begin(key)
    read(1)
    read(2)
    reads.end(early, 1, "n2")
    expect(findings.violation).toBeUndefined()
  })
})
