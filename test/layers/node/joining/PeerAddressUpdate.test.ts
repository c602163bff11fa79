/** SPEC §15: when the leader proposes a member's new address or pin. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { Member } from "../../../../src/domain/membership/members/Member.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as PeerAddressUpdate from "../../../../src/layers/node/joining/PeerAddressUpdate.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import { CapabilityGate } from "../../../../src/services/encryption/CapabilityGate.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { PeerAddress } from "../../../../src/services/node/PeerAddress.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { Transport } from "../../../../src/services/replication/Transport.ts"
import { FreeSpace } from "../../../../src/services/storage/FreeSpace.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"

const addressAt = (port: number) => ({ host: "127.0.0.1", port })
const memberOf = (id: number) =>
  ({
    id,
    nodeName: `n${id}`,
    incarnation: `${id}`.repeat(32),
    address: addressAt(id),
    pin: `${id}`.repeat(64)
  }) as Member
const [self, peer] = [memberOf(1), memberOf(2)]
const [address, pin] = [addressAt(9), "9".repeat(64)]

const unchanged = {
  role: "Leader",
  own: self.address,
  movedTo: undefined,
  announcedPin: peer.pin,
  refusal: undefined
}

/** Returns the changes that member 1 proposes within a second. Each proposal fails. */
const proposalsIf = Effect.fnUntraced(function* (differences: object) {
  const { announcedPin, movedTo, own, refusal, role } = { ...unchanged, ...differences }
  const proposals: Array<unknown> = []
  const byId = new Map([self, peer].map((member) => [member.id, member]))
  const services = Layer.mergeAll(
    NodeConfigLive.layer(),
    Layer.succeed(AppliedState, { members: { byId, level: Level.newest } } as never),
    Layer.succeed(Boot, { memberId: self.id } as never),
    Layer.succeed(FreeSpace, { refusal: () => refusal } as never),
    Layer.succeed(PeerAddress, { address: own } as never),
    Layer.succeed(Sidecar, { state: () => ({ storageEnvelopeIndex: 3 }) } as never),
    Layer.succeed(StateStore, {} as never),
    Layer.mock(CapabilityGate, { pinOf: () => Effect.succeed(announcedPin!) }),
    Layer.succeed(RaftEngine, {
      status: () => ({ role }),
      changeMembership: (change: unknown) => Effect.failSync(() => proposals.push(change))
    } as never),
    Layer.succeed(Transport, {
      connections: () => [{ peer: peer.id, isConnected: true, announcedPin, movedTo }]
    } as never)
  )
  yield* Layer.build(Layer.provide(PeerAddressUpdate.layer, services))
  yield* TestClock.adjust("1 second")
  return proposals
})

it.effect.each([
  ["the address of a member that has moved", { movedTo: address }, { ...peer, address }],
  ["its own new address", { own: address }, { ...self, address }],
  ["the pin of a member's new key", { announcedPin: pin }, { ...peer, pin }]
] as const)("the leader proposes %s, and tries again after a failure", ([, differences, row]) =>
  Effect.map(proposalsIf(differences), (proposals) => {
    const steps = [{ action: "update", member: row.id }] as const
    const change = Members.changeOf({ transition: "auto", steps }, [row as Member])
    expect(proposals.slice(0, 2)).toEqual([change, change])
  })
)

it.effect.each([
  ["the records are up to date", {}],
  ["it does not lead", { movedTo: address, role: "Follower" }],
  ["its disk space is low", { movedTo: address, refusal: new Error("low") }]
] as const)("a node proposes no update if %s", ([, differences]) =>
  Effect.map(proposalsIf(differences), (proposals) => expect(proposals).toEqual([]))
)
