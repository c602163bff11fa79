/** SPEC §21: access grants, as commands and as state. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { KeyId, Pin } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as Access from "../../../../src/domain/membership/grants/Access.ts"
import * as AccessCommand from "../../../../src/domain/membership/grants/AccessCommand.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const pinOf = (number: number) => number.toString(16).padStart(64, "0") as Pin

const grantOf = (number: number, fields: Partial<Access.Grant> = {}): Access.Grant => ({
  name: `app-${number}`,
  role: "write",
  prefix: Buffer.from(`${number}/`),
  pin: pinOf(number),
  ...fields
})

const give = (access: Access.Access, grant: Access.Grant) =>
  Access.apply(access, { _tag: "GrantAccess", grant })
const take = (access: Access.Access, name: string) =>
  Access.apply(access, { _tag: "RevokeAccess", name })

describe("the table of access grants", () => {
  it("keeps client names and pins unique, and matches a reference model over 2,000 random grants and revocations", () => {
    const numbers = seededNumbers(21)
    let access = Access.none
    let model: ReadonlyArray<Access.Grant> = []
    for (let step = 0; step < 2_000; step++) {
      const grant = grantOf(numbers.below(8), { pin: pinOf(numbers.below(8)) })
      const isGiven = numbers.below(2) === 0
      const existing = model.find(({ name }) => name === grant.name)
      const { access: after, outcome } = isGiven ? give(access, grant) : take(access, grant.name)
      if (!isGiven) {
        expect(outcome._tag).toBe(existing === undefined ? "AlreadySo" : "Applied")
        model = model.filter((one) => one !== existing)
      } else if (existing !== undefined) {
        expect(outcome._tag).toBe(existing.pin === grant.pin ? "AlreadySo" : "NameTaken")
      } else if (model.some(({ pin }) => pin === grant.pin)) {
        expect(outcome._tag).toBe("NameTaken")
      } else {
        expect(outcome._tag).toBe("Applied")
        model = [...model, grant]
      }
      expect([...after.values()]).toEqual(model)
      if (outcome._tag !== "Applied") expect(after).toBe(access)
      access = after
    }
  })

  it("refuses a new grant once it holds the maximum number of grants", () => {
    let access = Access.none
    for (let number = 0; number < Limits.grantsMax; number++) {
      access = give(access, grantOf(number)).access
    }
    expect(give(access, grantOf(Limits.grantsMax)).outcome._tag).toBe("TooMany")
    expect(access.size).toBe(Limits.grantsMax)
  })

  it("has commands, such as GrantAccess and RevokeAccess, that encode to the expected fixed bytes", () => {
    const pin = "ab".repeat(32) as Pin
    const grant = grantOf(1, { name: "app", prefix: Buffer.from("o/"), pin })
    const grantBytes = AccessCommand.encode({ _tag: "GrantAccess", grant })
    expect(grantBytes.toString("hex")).toBe(`0801${"03617070"}${"02"}${"00026f2f"}${pin}`)
    const revokeBytes = AccessCommand.encode({ _tag: "RevokeAccess", name: "app" })
    expect(revokeBytes.toString("hex")).toBe("080203617070")
    const renewed = { _tag: "RenewClusterKey", keyId: 0x01020304 as KeyId } as const
    expect(AccessCommand.encode(renewed).toString("hex")).toBe("080301020304")
    expect(Result.getOrThrow(AccessCommand.decode(AccessCommand.encode(renewed)))).toEqual(renewed)
    const keySeen = { _tag: "ClusterKeySeen", pin, keyId: 0x01020304 as KeyId, day: 20444 } as const
    expect(AccessCommand.encode(keySeen).toString("hex")).toBe(`0804${pin}0102030400004fdc`)
    expect(Result.getOrThrow(AccessCommand.decode(AccessCommand.encode(keySeen)))).toEqual(keySeen)
    expect(Result.getOrThrow(AccessCommand.decode(grantBytes))).toEqual({
      _tag: "GrantAccess",
      grant
    })
  })

  it("encodes several prefixes and a change of rights to the expected fixed bytes", () => {
    const pin = "ab".repeat(32) as Pin
    const otherPrefixes = [{ prefix: Buffer.from("s/"), isReadOnly: true }]
    const rights = { role: "write", prefix: Buffer.from("o/"), otherPrefixes } as const
    const [head, others] = ["036170700200026f2f", "01010002732f"]
    for (const [command, hex] of [
      [
        { _tag: "GrantAccess", grant: { name: "app", pin, ...rights } },
        `0806${head}${pin}${others}`
      ],
      [{ _tag: "ChangeAccess", name: "app", rights, hidesPast: true }, `0807${head}${others}01`]
    ] as const) {
      expect(AccessCommand.encode(command).toString("hex")).toBe(hex)
      expect(Result.getOrThrow(AccessCommand.decode(Buffer.from(hex, "hex")))).toEqual(command)
    }
  })

  it("refuses a malformed command, such as one with an invalid name or role", () => {
    for (const hex of [
      "0802026120",
      "080200",
      "0803",
      "080300000000",
      "0804",
      `0804${"ab".repeat(32)}0102030400000000`,
      "0806",
      `080101610500${"00".repeat(33)}`
    ]) {
      const decoded = AccessCommand.decode(Buffer.from(hex, "hex"))
      expect(Result.isFailure(decoded), hex).toBe(true)
    }
  })
})
