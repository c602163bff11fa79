/** SPEC §15: one entry raises the cluster to the next level and sets the pins of all members. */

import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { Incarnation, KeyId, MemberId, NodeName, Pin } from "../../../../src/domain/Ids.ts"
import type { AccessCommand } from "../../../../src/domain/membership/grants/Access.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as MembersContext from "../../../../src/domain/membership/members/MembersContext.ts"
import * as MembersRecord from "../../../../src/domain/membership/members/MembersRecord.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import { groupId } from "../../../support/SnapshotStates.ts"

const id = (number: number) => number as MemberId
const pin = (number: number) => number.toString(16).padStart(64, "0") as Pin
const pinsOf = (...numbers: ReadonlyArray<number>) =>
  new Map(numbers.map((number) => [id(number), pin(number)]))

const member = (number: number, fields: Partial<Member> = {}): Member => ({
  id: id(number),
  nodeName: `n${number}` as NodeName,
  incarnation: String(number).padStart(32, "0") as Incarnation,
  address: { host: "127.0.0.1", port: 7000 + number },
  ...fields
})

const founded = Members.founding([member(1), member(2)]).reduce(
  (members, step) => Members.apply(members, step).members,
  Members.empty
)
const raised = (level: number, ...numbers: ReadonlyArray<number>) =>
  Members.raised(founded, { _tag: "RaiseLevel", level, pins: pinsOf(...numbers) })
const pinned = raised(2, 1, 2).members

const adding = (described: Member) =>
  Members.changeOf(
    { transition: "auto", steps: [{ action: "addLearner", member: described.id }] },
    [described]
  )
const reasonOf = ({ outcome }: ReturnType<typeof Members.apply>) =>
  outcome._tag === "Refused" ? outcome.reason : undefined

describe("a cluster's level (the version of its data formats)", () => {
  it("is raised only to the next level, and only by a RaiseLevel command that lists exactly the members' pins", () => {
    expect(raised(2, 1, 2).outcome).toEqual({ _tag: "Applied" })
    expect([pinned.level, pinned.byId.get(id(2))?.pin]).toEqual([2, pin(2)])
    for (const stale of [raised(3, 1, 2), raised(2, 1), raised(2, 1, 2, 3), raised(2, 1, 3)]) {
      expect(stale).toEqual({ outcome: { _tag: "Stale" }, members: founded })
    }
    const again = { _tag: "RaiseLevel", level: 2, pins: pinsOf(1, 2) } as const
    expect(Members.raised(pinned, again)).toEqual({
      outcome: { _tag: "AlreadyActive" },
      members: pinned
    })
    const next = { ...again, level: 3 }
    expect(Members.raised(pinned, next).members.level).toBe(3)
    const others = new Map([...next.pins, [id(2), pin(9)]])
    expect(Members.raised(pinned, { ...next, pins: others }).outcome._tag).toBe("Stale")
    const shared = new Map([1, 2].map((number) => [id(number), pin(7)]))
    expect(Members.raised(founded, { ...again, pins: shared }).outcome._tag).toBe("Stale")
  })

  it("must be at least 2 to add a member with a pin: level 1 refuses the change as malformed", () => {
    const change = adding(member(3, { pin: pin(3) }))
    expect(reasonOf(Members.apply(founded, change))).toBe("malformedContext")
    expect(MembersContext.decode(change.context, Level.first)).toBeUndefined()
    expect(Members.apply(pinned, change).members.byId.get(id(3))?.pin).toBe(pin(3))
  })

  it("requires a unique and unchanging pin for every member from level 2 on", () => {
    expect(reasonOf(Members.apply(pinned, adding(member(3))))).toBe("memberNotPinned")
    expect(reasonOf(Members.apply(pinned, adding(member(3, { pin: pin(1) }))))).toBe("memberTaken")
    const update = (fields: Partial<Member>) =>
      Members.changeOf({ transition: "auto", steps: [{ action: "update", member: id(2) }] }, [
        member(2, fields)
      ])
    expect(reasonOf(Members.apply(pinned, update({ pin: pin(9) })))).toBe("memberTaken")
    const address = { host: "127.0.0.1", port: 9999 }
    const moved = Members.apply(pinned, update({ pin: pin(2), address })).members
    expect(moved.byId.get(id(2))?.address).toEqual(address)
  })

  it("round-trips through the members table, whose records have version 1 at level 1 and version 2 at level 2", () => {
    const rowsOf = (members: Members.Members) =>
      MembersRecord.changed(groupId, Members.empty, members).map(({ key, value }) => ({
        key,
        value: value!
      }))
    for (const members of [founded, pinned]) {
      const loaded = MembersRecord.decodeTable(groupId, rowsOf(members))
      expect(Result.getOrThrow(loaded)).toEqual(members)
    }
    // The first byte of each record is its version.
    expect(rowsOf(founded).map(({ value }) => value[0])).toEqual([1, 1, 1])
    expect(rowsOf(pinned).map(({ value }) => value[0])).toEqual([2, 2, 2])
  })

  it("must have reached Level.clusterKeyRenewal for a renewal of the cluster key to be applied and stored", () => {
    const keyId = 0x01020304 as KeyId
    for (const level of [Level.clientGrants, Level.clusterKeyRenewal]) {
      const members = { ...pinned, level }
      const { members: after, outcome } = Members.renewed(members, keyId)
      const isKnown = level === Level.clusterKeyRenewal
      expect(outcome._tag).toBe(isKnown ? "Applied" : "Refused")
      expect(after.clusterKeyId).toBe(isKnown ? keyId : 0)
      const [row] = MembersRecord.changed(groupId, Members.empty, after)
      const bytes = Buffer.from(row!.value!).toString("hex")
      // The record holds the version, the level, no grants, and at the newer level the key id.
      expect(bytes.slice(0, 16)).toBe(isKnown ? "0204000001020304" : "0203000000000000")
    }
    const renewed = Members.renewed({ ...pinned, level: Level.clusterKeyRenewal }, keyId).members
    expect(Members.renewed(renewed, keyId).outcome._tag).toBe("AlreadySo")
  })

  it("from Level.accessStaysClosed on keeps access restricted after the last grant is revoked, until an OpenAccess command", () => {
    const grant = { name: "app", role: "write", prefix: Buffer.alloc(0), pin: pin(7) } as const
    const closedAfter = (members: Members.Members, ...commands: ReadonlyArray<AccessCommand>) => {
      const last = commands.reduce(
        (state, command) => Members.accessed(state, command as never).members,
        members
      )
      const rows = MembersRecord.changed(groupId, Members.empty, last)
      const loaded = rows.map(({ key, value }) => ({ key, value: value! }))
      expect(Result.getOrThrow(MembersRecord.decodeTable(groupId, loaded))).toEqual(last)
      return last.isClosed
    }
    const give: AccessCommand = { _tag: "GrantAccess", grant }
    const take: AccessCommand = { _tag: "RevokeAccess", name: "app" }
    const open: AccessCommand = { _tag: "OpenAccess" }
    const before = { ...pinned, level: Level.accessStaysClosed - 1 }
    const after = { ...pinned, level: Level.accessStaysClosed }
    expect(closedAfter(before, give, take)).toBe(false)
    expect(closedAfter(after)).toBe(false)
    expect(closedAfter(after, give)).toBe(true)
    expect(closedAfter(after, give, take)).toBe(true)
    expect(closedAfter(after, give, take, open)).toBe(false)
    // A client still has access.
    expect(closedAfter(after, give, open)).toBe(true)
    const used = Members.accessed(before, give).members
    const pins = new Map([...used.byId].map(([id, member]) => [id, member.pin!]))
    const raise = { _tag: "RaiseLevel", level: Level.accessStaysClosed, pins } as const
    expect(Members.raised(used, raise).members.isClosed).toBe(true)
    expect(Members.raised(before, raise).members.isClosed).toBe(false)
    for (const level of Level.between(Level.accessStaysClosed, Level.newest)) {
      for (const isClosed of [true, false]) {
        const rise = Members.raised({ ...pinned, level: level - 1, isClosed }, { ...raise, level })
        expect(rise.members).toMatchObject({ level, isClosed })
      }
    }
  })

  it("must have reached Level.fingerprintTracking for a grant to record which cluster key its client uses", () => {
    const current = 0x01020304 as KeyId
    const grant = { name: "app", role: "write", prefix: Buffer.alloc(0), pin: pin(7) } as const
    const use = { _tag: "ClusterKeySeen", pin: pin(7), keyId: current, day: 5 } as const
    for (const level of [Level.watchesAndLeases, Level.fingerprintTracking]) {
      const members = { ...pinned, level }
      const withGrant = Members.accessed(members, { _tag: "GrantAccess", grant }, current).members
      const isRecorded = level === Level.fingerprintTracking
      const seen = isRecorded ? { seen: [{ keyId: current, day: 0 }] } : {}
      expect(withGrant.access.get("app")).toEqual({ ...grant, ...seen })
      const { members: used, outcome } = Members.accessed(withGrant, use, current)
      expect(outcome._tag).toBe(isRecorded ? "Applied" : "Refused")
      expect(Members.accessed(used, use, current).outcome._tag).toBe(
        isRecorded ? "AlreadySo" : "Refused"
      )
      const rows = MembersRecord.changed(groupId, Members.empty, used)
      const bytes = Buffer.from(rows.at(-1)!.value!).toString("hex")
      // Name, role, prefix and pin are as at the lower level. The count, the key and the day follow.
      const golden = `03617070${"02"}${"0000"}${pin(7)}`
      expect(bytes.slice(0, -8)).toBe(
        isRecorded ? `02${golden}${"0001"}${"01020304"}${"00000005"}` : `01${golden}`
      )
      const loaded = rows.map(({ key, value }) => ({ key, value: value! }))
      expect(Result.getOrThrow(MembersRecord.decodeTable(groupId, loaded))).toEqual(used)
    }
  })

  it("round-trips in a RaiseLevel command, but decoding fails with UnknownOpcode for a level that this release does not know", () => {
    const command = { _tag: "RaiseLevel", level: 2, pins: pinsOf(2, 1) } as const
    const bytes = Payload.encode(command)
    expect(bytes.subarray(0, 5).toString("hex")).toBe("0701020002")
    expect(bytes.length).toBe(5 + 2 * 40)
    const decoded = Result.getOrThrow(Payload.decode(bytes))
    expect(decoded).toEqual(command)
    bytes[2] = Level.newest + 1
    expect(Result.isFailure(Payload.decode(bytes)) && Payload.decode(bytes)).toMatchObject({
      failure: { _tag: "UnknownOpcode", opcode: 7, subTag: Level.newest + 1 }
    })
  })
})
