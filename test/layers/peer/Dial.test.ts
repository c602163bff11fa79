/** SPEC §9: a node with two keys gets through to a peer that learns of the new one meanwhile. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Greeting } from "../../../src/domain/peer/Handshake.ts"
import * as PeerDial from "../../../src/layers/peer/Dial.ts"
import * as PeerTls from "../../../src/layers/peer/Tls.ts"
import { allKnown, member } from "../../contracts/Transport.ts"
import { identityOf } from "../../support/NodeIdentities.ts"
import { openingOf, peerOf } from "../../support/PeerIdentities.ts"
import { openMember } from "../../support/SocketMembers.ts"

const [before, renewed] = [identityOf(1), identityOf(3)]

const dialledWith = (knownPins: ReadonlyArray<string>) =>
  Effect.gen(function* () {
    const peer = yield* openMember(2, { keyOf: 2 })
    const [first, second] = [renewed, before].map(PeerTls.keysOf)
    const shown: Array<PeerTls.Keys> = []
    const { clusterId, groupId, ...node } = openingOf(1)
    const greeting: Greeting = {
      ...{ clusterId, groupId, to: member(2) },
      node: { ...node, endpoint: "", address: "" }
    }
    const greeted = PeerDial.greeted(
      "hello",
      { ...peerOf(2, peer.address.port), pin: identityOf(2).pin },
      {
        // What the peer knows changes in front of each attempt.
        greetingTo: () =>
          Effect.sync(() => {
            const pin = [before, renewed].find((key) => key.pin === knownPins[shown.length])!.pin
            shown.push(first!)
            peer.post.transport.setPeers([{ ...peerOf(1, 1), pin }], allKnown)
            return greeting
          }),
        keysFor: () => first,
        otherKeysFor: (_, refused) => (refused === first ? second : first),
        vouchers: () => [],
        welcomed: () => Effect.void
      }
    )
    const exit = yield* Effect.exit(Effect.scoped(greeted))
    return { exit: exit._tag, attempts: shown.length }
  }).pipe(Effect.scoped)

it.live("shows its other key, and the first again, if it is refused for its key", () =>
  Effect.gen(function* () {
    const [old, now] = [before.pin, renewed.pin]
    assert.deepStrictEqual(yield* dialledWith([now]), { exit: "Success", attempts: 1 })
    assert.deepStrictEqual(yield* dialledWith([old, old]), { exit: "Success", attempts: 2 })
    assert.deepStrictEqual(yield* dialledWith([old, now, now]), { exit: "Success", attempts: 3 })
    // A peer that never knows the key that is shown is not asked for ever.
    assert.deepStrictEqual(yield* dialledWith([old, now, old]), { exit: "Failure", attempts: 3 })
  })
)
