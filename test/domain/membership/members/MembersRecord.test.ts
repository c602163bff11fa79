import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Record from "../../../../src/domain/base/bytes/Record.ts"
import type {
  GroupId,
  Incarnation,
  KeyId,
  MemberId,
  NodeName,
  Pin
} from "../../../../src/domain/Ids.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import type { Members } from "../../../../src/domain/membership/members/Members.ts"
import { empty } from "../../../../src/domain/membership/members/Members.ts"
import * as MembersContext from "../../../../src/domain/membership/members/MembersContext.ts"
import * as MembersRecord from "../../../../src/domain/membership/members/MembersRecord.ts"
import * as Membership from "../../../../src/domain/replication/raft/Membership.ts"
import type { Row } from "../../../../src/domain/storage/StateTransaction.ts"
import { describeTotalDecoder, flippedBits, hex } from "../../base/bytes/Decoding.ts"

const groupId = 1 as GroupId
const first: Member = {
  id: 1 as MemberId,
  nodeName: "n1" as NodeName,
  incarnation: "202122232425262728292a2b2c2d2e2f" as Incarnation,
  address: { host: "::1", port: 7001 }
}
const second: Member = {
  id: 0x0102030405 as MemberId,
  nodeName: "b" as NodeName,
  incarnation: "303132333435363738393a3b3c3d3e3f" as Incarnation,
  address: undefined
}
const members: Members = {
  configuration: Membership.make([first.id], [second.id]),
  byId: new Map([first, second].map((member) => [member.id, member])),
  nextMemberId: 0x0102030406 as MemberId,
  level: 1,
  access: new Map(),
  isClosed: false,
  isSealedFromStart: false,
  clusterKeyId: 0 as KeyId
}

// The fields are encoded by hand.
const firstBytes =
  "0000000000000001 02 6e31 202122232425262728292a2b2c2d2e2f 0a 5b3a3a315d3a37303031"
const secondBytes = "0000000102030405 01 62 303132333435363738393a3b3c3d3e3f 00"

// Checksums: Python's zlib.crc32(b"members/<key in hex>\0" + 0001 + the body).
const goldenRows: ReadonlyArray<Row> = [
  {
    key: hex("00"),
    value: hex(`01 0000000102030406
      01 00 0001 0000000000000001 0000 0001 0000000102030405 0000 2ce746ae`)
  },
  { key: hex("01 0000000000000001"), value: hex(`01 ${firstBytes} d34b9897`) },
  { key: hex("01 0000000102030405"), value: hex(`01 ${secondBytes} 59c052b9`) }
]

const tableOf = (rows: ReadonlyArray<Row>) => MembersRecord.decodeTable(groupId, rows)

describe("the stored table of cluster members", () => {
  it("encodes to the expected bytes, and decodes back", () => {
    const changed = MembersRecord.changed(groupId, empty, members)
    expect(changed.map(({ key, value }) => [key, value])).toEqual(
      goldenRows.map(({ key, value }) => [key, value])
    )
    expect(Result.getOrThrow(tableOf(goldenRows))).toEqual(members)
    expect(Result.getOrThrow(tableOf([]))).toEqual(empty)
  })

  it("is updated by writing only the configuration and the rows of members that changed address or were removed", () => {
    const moved = { ...first, address: { host: "127.0.0.1", port: 1 } }
    const after: Members = {
      ...members,
      configuration: Membership.make([first.id]),
      byId: new Map([[first.id, moved]])
    }
    const changed = MembersRecord.changed(groupId, members, after)
    expect(changed.map(({ key, value }) => [key.length, value === undefined])).toEqual([
      [1, false],
      [9, true],
      [9, false]
    ])
  })

  it("fails to load with a missing record, swapped records or a flipped bit", () => {
    for (const at of goldenRows.keys()) {
      const result = tableOf(goldenRows.toSpliced(at, 1))
      expect(Result.isFailure(result), String(at)).toBe(true)
    }
    const [configuration, one, two] = goldenRows as [Row, Row, Row]
    const swapped = [configuration, { ...one, value: two.value }, { ...two, value: one.value }]
    expect(Result.isFailure(tableOf(swapped))).toBe(true)
    for (const [at, row] of goldenRows.entries()) {
      for (const { changed } of flippedBits(Buffer.from(row.value))) {
        const result = tableOf(goldenRows.with(at, { ...row, value: changed }))
        expect(Result.isFailure(result)).toBe(true)
      }
    }
  })
})

describe("a member's record that is stored in the row of another member id", () => {
  it("fails to load, even if its checksum is valid", () => {
    const [configuration, one, two] = goldenRows as [Row, Row, Row]
    const key = hex("01 0000000000000007")
    const label = `members/${key.toString("hex")}`
    const body = Buffer.from(two.value).subarray(0, -Record.checksumBytes)
    const misplaced = { key, value: Record.encode({ label, groupId }, body) }
    expect(Result.isFailure(tableOf([configuration, one, misplaced]))).toBe(true)
  })
})

describe("the list of member details in a membership change (MembersContext)", () => {
  const golden = hex(`01 0002 ${firstBytes} ${secondBytes}`)

  it("encodes to the expected bytes, sorted by member id, and decodes back", () => {
    expect(MembersContext.encode([second, first])).toEqual(golden)
    expect(MembersContext.decode(golden)).toEqual([first, second])
    expect(MembersContext.encode([])).toHaveLength(0)
    expect(MembersContext.decode(new Uint8Array(0))).toEqual([])
  })

  it("fails to decode if it is unsorted, has duplicates or is not in canonical form", () => {
    for (const bytes of [
      hex(`01 0002 ${secondBytes} ${firstBytes}`),
      hex(`01 0002 ${firstBytes} ${firstBytes}`),
      hex("01 0000"),
      // A port with a leading zero.
      hex(
        `01 0001 0000000000000001 02 6e31 ${"20".repeat(16)} 03 613a30`.replace(
          "03 613a30",
          "04 613a3031"
        )
      )
    ]) {
      expect(MembersContext.decode(bytes)).toBeUndefined()
    }
  })
})

describeTotalDecoder("membership change's list of member details", {
  decode: (bytes) => {
    const decoded = MembersContext.decode(bytes)
    return decoded === undefined
      ? Result.fail({ _tag: "Refused" as const })
      : Result.succeed(decoded)
  },
  encode: (value) => Buffer.from(MembersContext.encode(value)),
  valid: [hex(`01 0002 ${firstBytes} ${secondBytes}`)],
  failures: ["Refused"]
})

describe("a learner that is marked to become a voter (isJoining)", () => {
  const pin = "ab".repeat(32) as Pin
  const joining: Member = { ...second, pin, isJoining: true }

  it("is encoded with format version 3 in a membership change, which fails to decode below cluster level 12", () => {
    const bytes = hex(`03 0001 ${secondBytes} ${pin}`)
    expect(MembersContext.encode([joining])).toEqual(bytes)
    expect(MembersContext.decode(bytes, 12)).toEqual([joining])
    expect(MembersContext.decode(bytes, 11)).toBeUndefined()
  })

  it("is stored in a record of version 3, and of version 2 once the mark is cleared", () => {
    const withRow = (row: Member): Members => ({
      ...members,
      level: 12,
      byId: new Map([...members.byId, [row.id, row]])
    })
    const rows = MembersRecord.changed(groupId, empty, withRow(joining)) as ReadonlyArray<Row>
    expect(rows[2]!.value.subarray(0, -4)).toEqual(hex(`03 ${secondBytes} ${pin}`))
    expect(Result.getOrThrow(tableOf(rows))).toEqual(withRow(joining))
    const [, row] = MembersRecord.changed(groupId, withRow(joining), withRow({ ...second, pin }))
    expect(row!.value!.subarray(0, -4)).toEqual(hex(`02 ${secondBytes} ${pin}`))
  })
})
