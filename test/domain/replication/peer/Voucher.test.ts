/** SPEC §9: the vouchers that identify a newer member. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import type { ClusterId, MemberId } from "../../../../src/domain/Ids.ts"
import * as PeerKeysRecord from "../../../../src/domain/replication/peer/PeerKeysRecord.ts"
import * as Signature from "../../../../src/domain/replication/peer/Signature.ts"
import * as Voucher from "../../../../src/domain/replication/peer/Voucher.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"
import { describeTotalDecoder } from "../../base/bytes/Decoding.ts"

const subject: Voucher.Subject = {
  clusterId: "a".repeat(32) as ClusterId,
  memberId: 4 as MemberId,
  incarnation: incarnationOf(4),
  pin: identityOf(4).pin
}
const by = (id: number) => Voucher.of(subject, identityOf(id).privateKey)

describe("a voucher", () => {
  it("verifies only for the pin, member id, incarnation and cluster that it was signed for, and identifies its signer", () => {
    const voucher = by(1)
    expect(Signature.pinOf(voucher)).toBe(identityOf(1).pin)
    expect(Voucher.isFor(voucher, subject)).toBe(true)
    const others: ReadonlyArray<Partial<Voucher.Subject>> = [
      { clusterId: "b".repeat(32) as ClusterId },
      { memberId: 5 as MemberId },
      { incarnation: incarnationOf(5) },
      { pin: identityOf(5).pin }
    ]
    for (const other of others) {
      expect(Voucher.isFor(voucher, { ...subject, ...other })).toBe(false)
    }
    const forged = { by: identityOf(2).privateKey, proof: voucher.proof }
    expect(Voucher.isFor({ ...voucher, by: by(2).by }, subject), `${forged.by.type}`).toBe(false)
  })

  it("replaces a stored voucher of the same signer, and only the vouchers of the 16 newest signers are kept", () => {
    const all = Array.from({ length: 20 }, (_, at) => by(at + 10))
    const kept = all.reduce<ReadonlyArray<Signature.Signature>>(Voucher.withNewest, [])
    expect(kept).toEqual(all.slice(4))
    expect(Voucher.withNewest(kept, all[7]!)).toBe(kept)
    const other = Voucher.of({ ...subject, memberId: 9 as MemberId }, identityOf(17).privateKey)
    expect(Voucher.withNewest(kept, other)).toEqual([
      ...kept.filter((one) => one !== all[7]),
      other
    ])
  })
})

const admissionPins = new Map([
  [2 as MemberId, identityOf(2).pin],
  [1 as MemberId, identityOf(1).pin]
])

describeTotalDecoder("record of peer keys", {
  decode: PeerKeysRecord.decode,
  encode: PeerKeysRecord.encode,
  valid: [PeerKeysRecord.empty, { told: admissionPins, vouchers: [by(1), by(3)] }].map(
    PeerKeysRecord.encode
  ),
  failures: ["RecordCorrupted"],
  isDelimited: true
})

it("the PEER-KEYS record of stored pins and vouchers fails to decode if a bit is flipped", () => {
  const record = PeerKeysRecord.encode({ told: admissionPins, vouchers: [by(1)] })
  record[20]! ^= 1
  expect(Result.isFailure(PeerKeysRecord.decode(record))).toBe(true)
})
