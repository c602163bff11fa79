/** SPEC §9: a node follows a newcomer only after a member or the operator confirms it. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { TestClock } from "effect/testing"
import type { NodeName } from "../../../../src/domain/Ids.ts"
import type { MembershipVerdict } from "../../../../src/domain/membership/members/MembershipVerdict.ts"
import type { PinTable } from "../../../../src/domain/replication/peer/PinTable.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NewcomersLive from "../../../../src/layers/replication/peer/NewcomersLive.ts"
import { type Newcomer, Newcomers } from "../../../../src/services/replication/Newcomers.ts"
import { PeerKeys } from "../../../../src/services/storage/PeerKeys.ts"
import { member } from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"

const newcomerOf = (id: number, nodeName = `n${id}`): Newcomer => ({
  id: member(id),
  nodeName: nodeName as NodeName,
  incarnation: openingOf(id).incarnation,
  pin: identityOf(id).pin
})

/** A node that knows members 1 and 2, and the answers that they currently give. */
class FakePeers {
  answers: ReadonlyArray<Effect.Effect<MembershipVerdict | undefined>> = []
  told: PinTable = new Map()
  count = 0

  get layer() {
    const keys = Layer.succeed(PeerKeys, {
      told: () => this.told,
      vouchers: () => [],
      keep: () => Effect.void,
      admit: (told) =>
        Effect.sync(() => {
          this.told = told
        })
    })
    const asking = Layer.effectDiscard(
      Effect.map(Newcomers, ({ askedBy }) =>
        askedBy((id) => {
          this.count += 1
          return this.answers[id - 1] ?? Effect.undefined
        })
      )
    )
    return asking.pipe(
      Layer.provideMerge(Layer.fresh(NewcomersLive.layer)),
      Layer.provide([keys, NodeConfigLive.layer()])
    )
  }
}

const known = [member(1), member(2)]
const soon = Effect.repeat(Effect.yieldNow, { times: 20 })

const run = (name: string, body: (peers: FakePeers) => Effect.Effect<void, unknown, Newcomers>) =>
  it.effect(name, () => {
    const peers = new FakePeers()
    return Effect.provide(body(peers), peers.layer)
  })

run(
  "a newcomer counts as removed permanently if one member reports its removal, even if another member confirms it",
  (peers) =>
    Effect.gen(function* () {
      const { decide, unanswered } = yield* Newcomers
      peers.answers = [Effect.succeed("member"), Effect.succeed("removed")]
      expect(decide(newcomerOf(4), known)).toBe("asking")
      yield* soon
      peers.answers = [Effect.succeed("member")]
      expect(decide(newcomerOf(4), known)).toBe("removed")
      yield* soon
      expect(decide(newcomerOf(4), known)).toBe("removed")
      expect([peers.count, unanswered()]).toEqual([2, []])
    })
)

run(
  "if no member confirms a newcomer, the node asks the members again, but only after the pending inquiry has timed out",
  (peers) =>
    Effect.gen(function* () {
      const { decide, unanswered } = yield* Newcomers
      peers.answers = [Effect.never, Effect.succeed("unknown")]
      for (let times = 0; times < 5; times += 1) {
        expect(decide(newcomerOf(4), known)).toBe("asking")
        yield* soon
      }
      expect(peers.count).toBe(2)
      const { capabilityTimeoutMillis, peerConnectTimeoutMillis } = NodeConfigLive.defaults
      yield* TestClock.adjust(2 * (peerConnectTimeoutMillis + capabilityTimeoutMillis))
      expect(unanswered()).toEqual([newcomerOf(4)])
      peers.answers = [Effect.succeed("member")]
      expect(decide(newcomerOf(4), known)).toBe("unanswered")
      yield* soon
      expect(decide(newcomerOf(4), known)).toBe("member")
      expect(unanswered()).toEqual([])
    })
)

run("a newcomer's confirmation lasts a minute, after which the members are asked again", (peers) =>
  Effect.gen(function* () {
    const { decide } = yield* Newcomers
    peers.answers = [Effect.succeed("member")]
    decide(newcomerOf(4), known)
    yield* soon
    peers.answers = [Effect.succeed("removed")]
    yield* TestClock.adjust(59_000)
    expect(decide(newcomerOf(4), known)).toBe("member")
    yield* TestClock.adjust(1_000)
    expect(decide(newcomerOf(4), known)).toBe("asking")
    yield* soon
    expect(decide(newcomerOf(4), known)).toBe("removed")
  })
)

run("an operator accepts a newcomer by name and id, and its pin is stored", (peers) =>
  Effect.gen(function* () {
    const { accept, decide, forgetBelow, unanswered } = yield* Newcomers
    const name = "n5" as NodeName
    expect((yield* Effect.flip(accept(name))).message).toMatch(/no node called n5 is waiting/)
    const [four, five] = [newcomerOf(4, "n5"), newcomerOf(5)]
    for (const newcomer of [four, five]) decide(newcomer, known)
    yield* soon
    const several = yield* Effect.flip(accept(name))
    expect(several.message).toMatch(/members 4 and 5 all call themselves n5.*--id/)
    expect(yield* accept(name, member(5))).toEqual(five)
    expect(peers.told).toEqual(new Map([[member(5), five.pin]]))
    expect(unanswered()).toEqual([four])
    // The node has applied this member's row, or the row of a later member.
    forgetBelow(member(5))
    expect(unanswered()).toEqual([])
  })
)

run(
  "an unconfirmed newcomer is dropped from the list of waiting nodes 30 seconds after its last attempt to connect",
  () =>
    Effect.gen(function* () {
      const { decide, unanswered } = yield* Newcomers
      decide(newcomerOf(4), known)
      yield* soon
      expect(unanswered()).toHaveLength(1)
      yield* TestClock.adjust(30_000)
      expect(unanswered()).toEqual([])
    })
)
