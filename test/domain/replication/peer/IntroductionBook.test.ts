import { describe, expect, it } from "vitest"
import { type ClusterId, type MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import type { Introduction } from "../../../../src/domain/replication/peer/Introduction.ts"
import * as IntroductionBook from "../../../../src/domain/replication/peer/IntroductionBook.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"

const introductionOf = (id: number, changed: Partial<Introduction> = {}): Introduction => ({
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: { host: "h", port: id },
  listDigest: undefined,
  hasKek: false,
  softwareVersion: "1",
  ...changed
})

const clusterId = "a".repeat(32) as ClusterId
const members = [1, 2, 3].map((id) => ({
  id: id as MemberId,
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: { host: "h", port: id }
}))

/** Returns the answer of member 1. Leader 0 means that there is no leader. */
const answer = (
  introduction: Introduction,
  leader: number,
  known: ReadonlyArray<IntroductionBook.KnownMember> = members
) => {
  const reply = IntroductionBook.answerTo(introduction, {
    clusterId,
    self: 1 as MemberId,
    members: known,
    leader: leader === 0 ? undefined : (leader as MemberId)
  })
  return reply._tag === "Refused" ? reply.reason : reply
}

const waitingFor = (leader: number) => ({ _tag: "Waiting", leader: { host: "h", port: leader } })

describe("a member that answers a node's introduction", () => {
  it("admits a node that is already a member, whichever node is the leader", () => {
    for (const leader of [0, 1, 2]) {
      const admitted = { _tag: "Admitted", clusterId, memberId: 2 }
      expect(answer(introductionOf(2), leader)).toEqual(admitted)
    }
  })

  it("admits a known member only if its TLS key matches its pin, and returns the pins of all members", () => {
    const pins = new Map(members.map(({ id }) => [id, identityOf(id).pin]))
    const pinned = members.map((member) => ({ ...member, pin: pins.get(member.id) }))
    const introductionWithKey = (id: number) => introductionOf(2, { pin: identityOf(id).pin })
    const admitted = { _tag: "Admitted", clusterId, memberId: 2, pins }
    expect(answer(introductionWithKey(2), 1, pinned)).toEqual(admitted)
    expect(answer(introductionWithKey(9), 1, pinned)).toBe("nameTaken")
    // The founding is only partly applied: the members have no pins yet.
    expect(answer(introductionWithKey(2), 1)).toEqual({ _tag: "Waiting", leader: undefined })
  })

  it("tells a node that is not a member to wait, and names the leader if there is one", () => {
    expect(answer(introductionOf(4), 1)).toEqual(waitingFor(1))
    expect(answer(introductionOf(4), 2)).toEqual(waitingFor(2))
    expect(answer(introductionOf(4), 0)).toEqual({ _tag: "Waiting", leader: undefined })
  })

  it("refuses a new data directory under an existing member's name, but refers the node to the leader if another member leads", () => {
    const wiped = introductionOf(2, { incarnation: incarnationOf(9) })
    expect(answer(wiped, 1)).toBe("nameTaken")
    expect(answer(wiped, 0)).toBe("nameTaken")
    expect(answer(wiped, 3)).toEqual(waitingFor(3))
  })

  it("refuses a node that has an existing member's data directory but a different name", () => {
    expect(answer(introductionOf(4, { incarnation: incarnationOf(2) }), 1)).toBe("directoryCopied")
  })

  it("refuses a node that has a bootstrap list if the cluster was already founded without that node", () => {
    const late = introductionOf(4, { listDigest: "d".repeat(32) })
    expect(answer(late, 1)).toBe("foundedWithout")
    expect(answer(late, 0, [])).toEqual({ _tag: "Waiting", leader: undefined })
  })

  it("tells an unknown node with a bootstrap list to wait while no leader is known, since the founding may be incomplete", () => {
    const second = introductionOf(4, { listDigest: "d".repeat(32) })
    expect(answer(second, 0)).toEqual({ _tag: "Waiting", leader: undefined })
  })
})

describe("the cache of received introductions", () => {
  it("keeps the newest introduction of each node until it expires", () => {
    const book = new IntroductionBook.IntroductionBook({ countMax: 5, keptMillis: 100 })
    book.keep(introductionOf(4), 10)
    const again = introductionOf(4, { hasKek: true })
    book.keep(again, 20)
    expect(book.newest(NodeName.make("n4"), 120)).toBe(again)
    expect(book.newest(NodeName.make("n4"), 121)).toBeUndefined()
    expect(book.newest(NodeName.make("n5"), 20)).toBeUndefined()
  })

  it("evicts the oldest introduction when it is full", () => {
    const book = new IntroductionBook.IntroductionBook({ countMax: 2, keptMillis: 100 })
    for (const id of [1, 2, 1, 3]) book.keep(introductionOf(id), id)
    const kept = [1, 2, 3].filter((id) => book.newest(NodeName.make(`n${id}`), 3) !== undefined)
    expect(kept).toEqual([1, 3])
  })
})
