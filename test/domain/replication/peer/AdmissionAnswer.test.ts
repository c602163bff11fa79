import { readFileSync } from "node:fs"
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import { ClusterId, MemberId, Pin } from "../../../../src/domain/Ids.ts"
import * as AdmissionAnswer from "../../../../src/domain/replication/peer/AdmissionAnswer.ts"
import { describeTotalDecoder, hex } from "../../base/bytes/Decoding.ts"

// Written by hand from the layout in AdmissionAnswer.ts.
const golden: ReadonlyArray<readonly [AdmissionAnswer.AdmissionAnswer, Buffer]> = [
  [
    {
      _tag: "Admitted",
      clusterId: ClusterId.make("000102030405060708090a0b0c0d0e0f"),
      memberId: MemberId.make(3)
    },
    hex("5345414c4f4741 01 01 000102030405060708090a0b0c0d0e0f 0000000000000003")
  ],
  [
    {
      _tag: "Admitted",
      clusterId: ClusterId.make("000102030405060708090a0b0c0d0e0f"),
      memberId: MemberId.make(3),
      pins: new Map([[MemberId.make(3), Pin.make("ab".repeat(32))]])
    },
    hex(`5345414c4f4741 02 01 000102030405060708090a0b0c0d0e0f 0000000000000003
      0001 0000000000000003 ${"ab".repeat(32)}`)
  ],
  [{ _tag: "Waiting", leader: undefined }, hex("5345414c4f4741 01 02 00")],
  [
    { _tag: "Waiting", leader: undefined, why: "no KEK" },
    hex("5345414c4f4741 02 02 00 0006 6e6f204b454b")
  ],
  [
    { _tag: "Waiting", leader: { host: "127.0.0.1", port: 9000 } },
    hex("5345414c4f4741 01 02 0e 3132372e302e302e313a39303030")
  ],
  // The reason codes are written by hand here, so that none of them can change.
  [{ _tag: "Refused", reason: "protocolUnknown" }, hex("5345414c4f4741 01 03 00")],
  [{ _tag: "Refused", reason: "otherBootstrapList" }, hex("5345414c4f4741 01 03 01")],
  [{ _tag: "Refused", reason: "nameTaken" }, hex("5345414c4f4741 01 03 02")],
  [{ _tag: "Refused", reason: "directoryCopied" }, hex("5345414c4f4741 01 03 03")],
  [{ _tag: "Refused", reason: "foundedWithout" }, hex("5345414c4f4741 01 03 04")],
  [{ _tag: "Refused", reason: "invitationUnknown" }, hex("5345414c4f4741 01 03 05")]
]

describe("the answer to a node's request for admission", () => {
  it("is encoded with spaces instead of control characters in the text that explains why the node must wait", () => {
    const waiting = { _tag: "Waiting", leader: undefined } as const
    const bytes = AdmissionAnswer.encode({ ...waiting, why: "one\ntwo\u001b" })
    expect(Result.getOrThrow(AdmissionAnswer.decode(bytes))).toEqual({
      ...waiting,
      why: "one two "
    })
  })

  it("encodes to the expected bytes, and decodes back", () => {
    for (const [answer, bytes] of golden) {
      expect(AdmissionAnswer.encode(answer)).toEqual(bytes)
      expect(Result.getOrThrow(AdmissionAnswer.decode(bytes))).toEqual(answer)
    }
    expect(golden).toHaveLength(5 + AdmissionAnswer.reasons.length)
  })

  it("uses only refusal messages that docs/reference/node-errors.md documents", () => {
    const reference = readFileSync("docs/reference/node-errors.md", "utf8").replaceAll("`", "")
    const texts = [
      ...Object.values(AdmissionAnswer.refusals).map((text) => text.split(";")[0]!),
      AdmissionAnswer.invitationNotKnownYet
    ]
    expect(texts.filter((text) => !reference.includes(text))).toEqual([])
  })

  it("advises an invitation, because `member add` works only on one machine", () => {
    const { foundedWithout, nameTaken } = AdmissionAnswer.refusals
    expect(nameTaken).toContain("sealog member replace")
    expect(foundedWithout).toContain("sealog member invite")
    expect(Object.values(AdmissionAnswer.refusals).join()).not.toContain("member add")
  })

  it("fails to decode with unknownVersion for a later version, and with unknownTag for an invalid tag", () => {
    expect(AdmissionAnswer.decode(hex("5345414c4f4741 03 01"))).toMatchObject({
      failure: { reason: "unknownVersion" }
    })
    expect(AdmissionAnswer.decode(hex("5345414c4f4741 01 00"))).toMatchObject({
      failure: { reason: "unknownTag" }
    })
  })
})

describeTotalDecoder("response to a request for admission", {
  decode: AdmissionAnswer.decode,
  encode: AdmissionAnswer.encode,
  valid: golden.map(([, bytes]) => bytes),
  failures: ["Malformed"],
  isDelimited: true
})
