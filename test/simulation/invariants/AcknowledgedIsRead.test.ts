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

describe("the simulator's check that reads see acknowledged writes", () => {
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

  it("reports a read that finds no key after an acknowledged write", () => {
    const { findings, read, written } = makeChecker()
    written("acknowledged")
    read(0)
    expect(findings).toMatchObject(isWrong)
  })

  it("accepts the old value from a read that began before the newer write was acknowledged", () => {
    const { findings, reads, written } = makeChecker()
    written("acknowledged")
    const early = reads.begin(key)
    written("acknowledged")
    reads.end(early, 1, "n1")
    expect(findings.violation).toBeUndefined()
  })

  it("reports a read of an older value after a newer value was read", () => {
    const { findings, read, written } = makeChecker()
    written("acknowledged")
    written("open")
    read(2)
    read(1)
    expect(findings).toMatchObject(isWrong)
  })
})

describe("the simulator's check of reads", () => {
  it("reports a value that no client wrote", () => {
    const { findings, read } = makeChecker()
    read(1)
    expect(findings).toMatchObject(isWrong)
  })

  it("reports a read that returns the value of a refused write, before or after the refusal", () => {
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

describe("the simulator's check of reads, given a write with an unknown outcome,", () => {
  it("allows that write to take effect late, and to overwrite a later write", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("acknowledged")
    read(2)
    read(1)
    read(1)
    expect(findings.violation).toBeUndefined()
  })

  it("reports its value if it reappears after an acknowledged write has overwritten it", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    read(1)
    written("acknowledged")
    read(1)
    expect(findings).toMatchObject(isWrong)
  })

  it("reports its value if it reappears after a read has shown it to be overwritten", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("open")
    read(2)
    read(1)
    expect(findings.violation).toBeUndefined()
    read(2)
    expect(findings).toMatchObject(isWrong)
  })

  it("reports an acknowledged value that reappears after a read has shown that this write replaced it", () => {
    const { findings, read, written } = makeChecker()
    written("open")
    written("acknowledged")
    read(1)
    expect(findings.violation).toBeUndefined()
    read(2)
    expect(findings).toMatchObject(isWrong)
  })

  it("accepts reads of its value both before and after a later write is acknowledged", () => {
    const { findings, read, reads, written } = makeChecker()
    written("open")
    const later = reads.next(key)
    read(1)
    reads.ended(key, later, "acknowledged")
    read(1)
    read(1)
    expect(findings.violation).toBeUndefined()
  })

  it("accepts its value from a read that began before the value was overwritten", () => {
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
