import { describe, expect, it } from "vitest"
import { NodeName } from "../../../../src/domain/Ids.ts"
import * as FounderCapabilities from "../../../../src/domain/membership/members/FounderCapabilities.ts"
import * as Founding from "../../../../src/domain/membership/members/Founding.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import type { Introduction } from "../../../../src/domain/replication/peer/Introduction.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"

const list = BootstrapList.parse("n1=h:1,n2=h:2,n3=h:3")!
const founder = { nodeName: NodeName.make("n1"), incarnation: incarnationOf(1) }

type Id = ReturnType<typeof identityOf>

const introductionOf = (id: number, changed: Partial<Introduction> = {}): Introduction => ({
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: { host: "h", port: id },
  listDigest: BootstrapList.digestOf(list),
  hasKek: false,
  softwareVersion: "1",
  ...changed
})

const having = (...introductions: ReadonlyArray<Introduction>) =>
  introductions.reduce(
    (founding, introduction) => Founding.introduce(founding, introduction).founding,
    Founding.begin(list, founder)
  )

const answerTo = (introduction: Introduction, before = having()) => {
  const { answer, founding } = Founding.introduce(before, introduction)
  if (answer._tag === "Refused") expect(founding).toBe(before)
  return answer._tag === "Refused" ? answer.reason : answer._tag
}

describe("the founding of a cluster", () => {
  it("tells a node to wait, and does not count it, until the node presents its public key", () => {
    const before = Founding.begin(list, { ...founder, pin: "a".repeat(64) as never })
    const softwareVersion = FounderCapabilities.format("1", { level: 11, kekId: undefined })
    const { answer, founding } = Founding.introduce(before, introductionOf(2, { softwareVersion }))
    expect(founding).toBe(before)
    expect(answer).toMatchObject({ _tag: "Waiting", why: expect.stringContaining("key") })
  })

  it("waits until every other node of the bootstrap list has introduced itself, in any order", () => {
    expect(Founding.missing(having())).toEqual(["n2", "n3"])
    expect(Founding.missing(having(introductionOf(3)))).toEqual(["n2"])
    expect(Founding.voters(having(introductionOf(3), introductionOf(3)))).toBeUndefined()
    expect(Founding.voters(having(introductionOf(3), introductionOf(2)))).toEqual([
      { id: 1, nodeName: "n1", incarnation: incarnationOf(1), address: { host: "h", port: 1 } },
      { id: 2, nodeName: "n2", incarnation: incarnationOf(2), address: { host: "h", port: 2 } },
      { id: 3, nodeName: "n3", incarnation: incarnationOf(3), address: { host: "h", port: 3 } }
    ])
  })

  it("uses the latest incarnation if a node introduces itself again with a new data directory", () => {
    const wiped = introductionOf(2, { incarnation: incarnationOf(9) })
    const voters = Founding.voters(having(introductionOf(2), introductionOf(3), wiped))
    expect(voters?.map(({ incarnation }) => incarnation)).toEqual([1, 9, 3].map(incarnationOf))
  })

  it("waits for the pin of each node that supports pins, and pins no member if one node's release does not support them", () => {
    const [pinned, second, third] = [1, 2, 3].map((id) => identityOf(id)) as [Id, Id, Id]
    const initial = Founding.begin(list, { ...founder, pin: pinned.pin })
    const founded = (...introductions: ReadonlyArray<Introduction>) =>
      introductions.reduce(
        (founding, introduction) => Founding.introduce(founding, introduction).founding,
        initial
      )
    const able = { softwareVersion: "1+10" }
    const shown = introductionOf(2, { ...able, pin: second.pin })
    const cutShort = introductionOf(3, able)
    expect(Founding.missing(founded(shown, cutShort))).toEqual(["n3"])
    const complete = founded(shown, cutShort, introductionOf(3, { ...able, pin: third.pin }))
    const pinsOf = (founding: Founding.Founding) => Founding.voters(founding)?.map(({ pin }) => pin)
    expect(pinsOf(complete)).toEqual([pinned.pin, second.pin, third.pin])
    // A later plaintext introduction does not remove the node's pin.
    expect(pinsOf(Founding.introduce(complete, cutShort).founding)).toEqual(pinsOf(complete))
    const ofEarlierRelease = introductionOf(3)
    expect(pinsOf(founded(shown, ofEarlierRelease))).toEqual([undefined, undefined, undefined])
  })

  it("refuses, and does not record, a node with a different bootstrap list, the founder's name or a copied data directory", () => {
    const other = BootstrapList.digestOf(BootstrapList.parse("n2=h:2,n1=h:1,n3=h:3")!)
    expect(answerTo(introductionOf(2))).toBe("Waiting")
    expect(answerTo(introductionOf(2, { listDigest: other }))).toBe("otherBootstrapList")
    expect(answerTo(introductionOf(4))).toBe("otherBootstrapList")
    expect(answerTo(introductionOf(1, { incarnation: incarnationOf(8) }))).toBe("nameTaken")
    expect(answerTo(introductionOf(2, { incarnation: incarnationOf(1) }))).toBe("directoryCopied")
    const copy = introductionOf(3, { incarnation: incarnationOf(2) })
    expect(answerTo(copy, having(introductionOf(2)))).toBe("directoryCopied")
    const { pin } = identityOf(2)
    const sameKey = introductionOf(3, { pin })
    expect(answerTo(sameKey, having(introductionOf(2, { pin })))).toBe("directoryCopied")
  })

  it("tells a node without a bootstrap list to wait, and does not count it as a founding member", () => {
    const joining = introductionOf(2, { listDigest: undefined })
    expect(answerTo(joining)).toBe("Waiting")
    expect(Founding.missing(having(joining))).toEqual(["n2", "n3"])
  })

  it("waits for no other node if the bootstrap list names only the founder", () => {
    const alone = Founding.begin(BootstrapList.parse("n1=h:1")!, founder)
    expect(Founding.voters(alone)).toHaveLength(1)
  })
})
