/** SPEC §9: a node with two keys connects to a peer that learns of the new key between attempts. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../../../scripts/processes/HangGuard.ts"
import type { Greeting } from "../../../../src/domain/replication/peer/Handshake.ts"
import * as PeerDial from "../../../../src/layers/replication/peer/Dial.ts"
import * as PeerTls from "../../../../src/layers/replication/peer/Tls.ts"
import { allKnown, member } from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import { openMember } from "../../../support/SocketMembers.ts"

const [before, renewed] = [identityOf(1), identityOf(3)]

const dialledWith = (knownPins: ReadonlyArray<string>) =>
  Effect.gen(function* () {
    const peer = yield* openMember(2, { keyOf: 2 })
    const [first, second] = [renewed, before].map(PeerTls.keysOf)
    const presentedKeys: Array<PeerTls.Keys> = []
    const { clusterId, groupId, ...node } = openingOf(1)
    const greeting: Greeting = {
      ...{ clusterId, groupId, to: member(2) },
      node: { ...node, endpoint: "", address: "" }
    }
    const greeted = PeerDial.greeted(
      "hello",
      { ...peerOf(2, peer.address.port), pin: identityOf(2).pin },
      {
        // The key that the peer knows changes before each attempt.
        greetingTo: () =>
          Effect.sync(() => {
            const pin = [before, renewed].find(
              (key) => key.pin === knownPins[presentedKeys.length]
            )!.pin
            presentedKeys.push(first!)
            peer.post.transport.setPeers([{ ...peerOf(1, 1), pin }], allKnown)
            return greeting
          }),
        keysFor: () => first,
        otherKeysFor: (_, refused) => (refused === first ? second : first),
        proveKey: () => {},
        vouchers: () => [],
        welcomed: () => Effect.void
      },
      hangMillis
    )
    const exit = yield* Effect.exit(Effect.scoped(greeted))
    return { exit: exit._tag, attempts: presentedKeys.length }
  }).pipe(Effect.scoped)

it.live(
  "during a change of its node key, a dialling node that is refused tries the old key, then the new key again, then gives up",
  () =>
    Effect.gen(function* () {
      const [old, now] = [before.pin, renewed.pin]
      assert.deepStrictEqual(yield* dialledWith([now]), { exit: "Success", attempts: 1 })
      assert.deepStrictEqual(yield* dialledWith([old, old]), { exit: "Success", attempts: 2 })
      assert.deepStrictEqual(yield* dialledWith([old, now, now]), { exit: "Success", attempts: 3 })
      // The node stops retrying if the peer never knows the key that it presents.
      assert.deepStrictEqual(yield* dialledWith([old, now, old]), { exit: "Failure", attempts: 3 })
    })
)
