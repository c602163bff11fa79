/** Tests how a node chooses its peer address, which must be the address that its peers dial. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import {
  type LogIndex,
  type MemberId,
  NodeName,
  type Pin,
  type Term
} from "../../../../src/domain/Ids.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import * as PeerAddressLive from "../../../../src/layers/node/joining/PeerAddressLive.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { PeerAddress } from "../../../../src/services/node/PeerAddress.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { PeerKeys } from "../../../../src/services/storage/PeerKeys.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { incarnationOf, openingOf } from "../../../support/PeerIdentities.ts"

const at = (text: string) => Endpoint.parse(text)!

const memberAt = (id: number, address: string | undefined): Member => ({
  id: id as MemberId,
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: address === undefined ? undefined : at(address)
})

/** Entries 1, 2, … each adding one member. */
const entriesOf = (members: ReadonlyArray<Member>): ReadonlyArray<Entry> =>
  Members.founding(members).map((change, position) => ({
    term: 1 as Term,
    index: (position + 1) as LogIndex,
    kind: "membership",
    data: MembershipChange.encode(change)
  }))

interface Known {
  readonly applied?: ReadonlyArray<Member>
  readonly log?: ReadonlyArray<Member>
  readonly nextMemberId?: number
  readonly vote?: number
}

/** Returns the result for node 2, as text. */
const resolveAddress = (
  { applied = [], log = [], nextMemberId = 1, vote }: Known,
  options: PeerAddressLive.Options
) => {
  // The last entry is a user's, although its bytes would add a member.
  const entries = entriesOf([...log, memberAt(9, "127.0.0.1:9")]).map(
    (entry, position): Entry => (position < log.length ? entry : { ...entry, kind: "normal" })
  )
  const members = {
    ...Members.empty,
    nextMemberId,
    byId: new Map(applied.map((member) => [member.id, member]))
  }
  const reader = {
    lastIndex: () => entries.length as LogIndex,
    // Return one entry per call, because a log may be longer than a single read.
    entries: (from: LogIndex) => entries.slice(from - 1, from)
  }
  const position = { index: 0 as LogIndex, term: 0 as Term }
  const parts = Layer.mergeAll(
    Layer.succeed(Boot, openingOf(2)),
    Layer.succeed(AppliedState, { members, position } as unknown as AppliedState["Service"]),
    Layer.succeed(RaftLogStore, {
      reader,
      hardState: () => ({ vote })
    } as unknown as RaftLogStore["Service"])
  )
  return Effect.map(PeerAddress, ({ address }) => address && Endpoint.format(address)).pipe(
    Effect.provide(PeerAddressLive.layer(options).pipe(Layer.provide(parts)))
  )
}

describe("the peer address that a starting node chooses for itself", () => {
  const [one, two] = [memberAt(1, "127.0.0.1:1"), memberAt(2, "127.0.0.1:2")]

  it.effect(
    "comes from the stored membership, even if the bootstrap list has another address",
    () =>
      Effect.gen(function* () {
        expect(yield* resolveAddress({ applied: [one, two] }, { listed: at("127.0.0.1:9") })).toBe(
          "127.0.0.1:2"
        )
        expect(yield* resolveAddress({ applied: [one, two] }, { given: at("127.0.0.1:2") })).toBe(
          "127.0.0.1:2"
        )
        expect(
          yield* resolveAddress({ applied: [one, memberAt(2, undefined)] }, {})
        ).toBeUndefined()
      })
  )

  it.effect("comes from the log entry that adds the node, even before that entry is applied", () =>
    Effect.gen(function* () {
      expect(yield* resolveAddress({ log: [one, two, memberAt(3, "127.0.0.1:3")] }, {})).toBe(
        "127.0.0.1:2"
      )
      expect(yield* resolveAddress({ log: [one, memberAt(2, undefined)] }, {})).toBeUndefined()
    })
  )

  it.effect(
    "comes from the command line if neither the state nor the log lists the node as a member",
    () =>
      Effect.gen(function* () {
        expect(yield* resolveAddress({}, { listed: at("127.0.0.1:2") })).toBe("127.0.0.1:2")
        expect(
          yield* resolveAddress(
            { log: [one] },
            { given: at("127.0.0.1:3"), listed: at("127.0.0.1:3") }
          )
        ).toBe("127.0.0.1:3")
        expect((yield* Effect.flip(resolveAddress({}, {})))._tag).toBe("PeerAddressUnknown")
      })
  )

  it.effect("cannot be changed on the command line if the member has peers but no pin", () =>
    Effect.gen(function* () {
      const moved = resolveAddress({ applied: [one, two] }, { given: at("127.0.0.1:3") })
      expect(yield* Effect.flip(moved)).toMatchObject({
        given: "127.0.0.1:3",
        known: "127.0.0.1:2"
      })
      const alone = resolveAddress(
        { log: [one, memberAt(2, undefined)] },
        { given: at("127.0.0.1:3") }
      )
      expect(yield* Effect.flip(alone)).toMatchObject({ given: "127.0.0.1:3", known: "" })
    })
  )

  it.effect("can be changed on the command line if the member has a pin", () =>
    Effect.gen(function* () {
      const applied = [one, two].map((member) => ({ ...member, pin: "ab".repeat(32) as Pin }))
      expect(yield* resolveAddress({ applied }, { given: at("127.0.0.1:3") })).toBe("127.0.0.1:3")
      expect(yield* resolveAddress({ applied }, {})).toBe("127.0.0.1:2")
    })
  )

  it.effect("can be changed on the command line if the node is the only member", () =>
    Effect.gen(function* () {
      for (const known of [two, memberAt(2, undefined)]) {
        expect(yield* resolveAddress({ applied: [known] }, { given: at("127.0.0.1:3") })).toBe(
          "127.0.0.1:3"
        )
        expect(yield* resolveAddress({ log: [known] }, { given: at("127.0.0.1:3") })).toBe(
          "127.0.0.1:3"
        )
        const coming = { applied: [known], log: [memberAt(3, "127.0.0.1:4")] }
        const refused = resolveAddress(coming, { given: at("127.0.0.1:3") })
        expect((yield* Effect.flip(refused))._tag, "somebody is coming").toBe("PeerAddressDiffers")
      }
    })
  )
})

/** Choosing an address opens no socket. */
describe("a peer address that is not loopback (SPEC §17)", () => {
  const distant = "192.0.2.2:2"
  const [one, two] = [memberAt(1, "192.0.2.1:1"), memberAt(2, distant)]
  const pin = "ab".repeat(32) as Pin

  it.effect("is refused if the member has no pin", () =>
    Effect.gen(function* () {
      const member = yield* Effect.flip(resolveAddress({ applied: [one, two] }, {}))
      const empty = yield* Effect.flip(resolveAddress({}, { given: at(distant) }))
      expect([member, empty]).toMatchObject([
        { _tag: "PeerListenRefused", reason: "noKeys" },
        { _tag: "PeerListenRefused", reason: "keysLost" }
      ])
    })
  )

  it.effect("is accepted if the member has a pin, or received pins at its admission", () =>
    Effect.gen(function* () {
      expect(yield* resolveAddress({ applied: [one, { ...two, pin }] }, {})).toBe(distant)
      const keys = Layer.mock(PeerKeys, {
        told: () => new Map([[one.id, pin]]),
        vouchers: () => []
      })
      expect(yield* Effect.provide(resolveAddress({}, { given: at(distant) }), keys)).toBe(distant)
    })
  )

  it.effect("is not used by a removed member", () =>
    Effect.gen(function* () {
      const options = { given: at(distant), listen: at(distant) }
      expect(yield* resolveAddress({ applied: [one], nextMemberId: 3 }, options)).toBeUndefined()
    })
  )
})

describe("a node whose settings put another node first", () => {
  const [one, two] = [memberAt(1, "127.0.0.1:1"), memberAt(2, "127.0.0.1:2")]
  const options = { listed: at("127.0.0.1:2"), follows: "--bootstrap" } as const
  const restored = { applied: [memberAt(2, undefined)], nextMemberId: 2 }

  it.effect.each([
    ["--bootstrap", "put this node first in the list"],
    ["--join", "without --join"]
  ] as const)("does not begin a restored cluster with %s", ([follows, step]) =>
    Effect.gen(function* () {
      const refusal = yield* Effect.flip(resolveAddress(restored, { ...options, follows }))
      expect(refusal).toMatchObject({ _tag: "AdmissionRefused", by: follows })
      expect(refusal.message).toContain(step)
      yield* resolveAddress(restored, { ...options, follows: undefined })
    })
  )

  it.effect.each<readonly [string, Known]>([
    ["has served since its restore", { ...restored, vote: 2 }],
    ["is left of a larger cluster, and has not voted", { applied: [two], nextMemberId: 4 }],
    ["has other members", { applied: [one, two] }],
    ["has founded a cluster, and applied nothing", { log: [two, one] }],
    ["has founded a cluster, and applied only its own entry", { applied: [two], log: [two, one] }],
    ["was admitted, and has no log yet", {}],
    ["was admitted, and has only the founder's entry", { applied: [one], log: [one] }]
  ])("starts if it %s", ([, known]) => resolveAddress(known, options))
})
