import { describe, expect, it } from "vitest"
import { InvitationBook } from "../../../../src/domain/replication/peer/InvitationBook.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"

const keyOf = (id: number) => Buffer.alloc(32, id)
const from = (id: number) => ({ incarnation: incarnationOf(id) })

describe("an invitation to join the cluster", () => {
  it("can be claimed only by the first data directory that presents it, which may retry", () => {
    const book = new InvitationBook<string>({ countMax: 2, keptMillis: 100 })
    expect(book.keep(keyOf(1), 0, "host")).toBe(true)
    expect(book.claims(keyOf(2), from(4), 1)).toBe(false)
    expect(book.claims(keyOf(1), from(4), 1)).toBe(true)
    expect(book.claims(keyOf(1), from(5), 2)).toBe(false)
    expect(book.claims(keyOf(1), from(4), 99)).toBe(true)
    expect(book.claims(keyOf(1), from(4), 100)).toBe(false)
  })

  it("is no longer open once it is used, and stops counting towards the limit of open invitations", () => {
    const book = new InvitationBook<string>({ countMax: 1, keptMillis: 100 })
    book.keep(keyOf(1), 0, "host")
    expect([book.isOpen(keyOf(1)), book.isOpen(keyOf(2))]).toEqual([true, false])
    book.use(keyOf(1))
    expect(book.isOpen(keyOf(1))).toBe(false)
    expect(book.claims(keyOf(1), from(4), 1), "it may not have heard yet").toBe(true)
    expect(book.keep(keyOf(2), 1, "host"), "a used one takes no room").toBe(true)
  })

  it("counts towards the limit of open invitations until it expires", () => {
    const book = new InvitationBook<string>({ countMax: 2, keptMillis: 100 })
    expect([1, 2, 3].map((id) => book.keep(keyOf(id), id, "host"))).toEqual([true, true, false])
    expect(book.keep(keyOf(3), 101, "host")).toBe(true)
    expect(book.claims(keyOf(1), from(4), 101)).toBe(false)
    expect(book.claims(keyOf(2), from(4), 101)).toBe(true)
  })
})
