/** SPEC §9: what a member answers when a peer asks about a node that the peer does not know. */
import { expect, it } from "@effect/vitest"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as MembershipVerdict from "../../../../src/domain/membership/members/MembershipVerdict.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"

const subjectOf = (id: number, keyOf = id) => ({
  id: id as MemberId,
  incarnation: incarnationOf(id),
  pin: identityOf(keyOf).pin
})

const rows = {
  byId: new Map([[4 as MemberId, subjectOf(4) as unknown as Member]]),
  nextMemberId: 6 as MemberId
}

it("a member that is asked about a node answers member, removed or unknown, by comparing the node's id, incarnation and pin with its records", () => {
  expect(MembershipVerdict.standingOf(rows, subjectOf(4))).toBe("member")
  expect(MembershipVerdict.standingOf(rows, subjectOf(5))).toBe("removed")
  expect(MembershipVerdict.standingOf(rows, subjectOf(6))).toBe("unknown")
  expect(MembershipVerdict.standingOf(rows, subjectOf(4, 9))).toBe("unknown")
  const incarnation = incarnationOf(9)
  expect(MembershipVerdict.standingOf(rows, { ...subjectOf(4), incarnation })).toBe("removed")
})

it("when members disagree about whether a node is a member, a single answer of removed overrides the others", () => {
  expect(MembershipVerdict.agreed(["member", "removed", undefined])).toBe("removed")
  expect(MembershipVerdict.agreed(["unknown", "member", undefined])).toBe("member")
  expect(MembershipVerdict.agreed(["unknown", undefined])).toBeUndefined()
  expect(MembershipVerdict.agreed([])).toBeUndefined()
})
