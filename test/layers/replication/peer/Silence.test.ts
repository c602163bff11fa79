/** SPEC §9: how a member handles a silent peer. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Frame from "../../../../src/domain/replication/peer/Frame.ts"
import * as PeerMessages from "../../../../src/domain/replication/peer/PeerMessages.ts"
import { allKnown, numbered, until } from "../../../contracts/Transport.ts"
import { peerOf } from "../../../support/PeerIdentities.ts"
import { type Member, openMember } from "../../../support/SocketMembers.ts"
import { proxy } from "../../../support/StubNode.ts"

/** Opens two members that reach each other through paths that a test can freeze. */
const openApart = Effect.fnUntraced(function* (settings: { readonly peerStallMillis: number }) {
  const [one, two] = [yield* openMember(1, { settings }), yield* openMember(2, { settings })]
  const [toOne, toTwo] = [yield* proxy(one.address), yield* proxy(two.address)]
  one.post.transport.setPeers([peerOf(2, toTwo.endpoint.port)], allKnown)
  two.post.transport.setPeers([peerOf(1, toOne.endpoint.port)], allKnown)
  const isUp = ({ post }: Member) => post.transport.connections()[0]!.isConnected
  const bytes = ({ post }: Member) => post.transport.connections()[0]!.bytesReceived
  yield* until(() => isUp(one) && isUp(two))
  const before = [bytes(one), bytes(two)] as const
  /** Waits until each member has received `count` empty frames. */
  const beats = (count: number) => {
    const size = count * (Frame.headerBytes + PeerMessages.encode([]).length)
    return until(() => bytes(one) >= before[0] + size && bytes(two) >= before[1] + size)
  }
  return { one, two, toOne, toTwo, isUp, beats }
})

describe("a connection between members", () => {
  it.live("is closed at both ends and dialled again if the network freezes", () =>
    Effect.scoped(
      Effect.gen(function* () {
        const { beats, isUp, one, toOne, toTwo, two } = yield* openApart({ peerStallMillis: 200 })
        yield* beats(1)
        // Neither side is notified, and neither has a message to send.
        yield* toOne.freeze
        yield* toTwo.freeze
        yield* until(() => !isUp(one) && !isUp(two))
        yield* toOne.thaw
        yield* toTwo.thaw
        const hasReceived = ({ post }: Member, from: number) => post.numbersFrom(from).includes(3)
        yield* until(
          () => hasReceived(one, 2) && hasReceived(two, 1),
          () => {
            one.post.transport.send([numbered(1, 2, 3)])
            two.post.transport.send([numbered(2, 1, 3)])
          }
        )
      })
    )
  )

  it.live("stays open while it is idle", () =>
    Effect.scoped(
      Effect.gen(function* () {
        const { beats, one, toOne, toTwo, two } = yield* openApart({ peerStallMillis: 500 })
        const acceptedCounts = () => [toOne.acceptedCount(), toTwo.acceptedCount()]
        const before = acceptedCounts()
        // This is six times the time-out for a silent peer.
        yield* beats(30)
        expect(acceptedCounts()).toEqual(before)
        expect([one.post.messages, two.post.messages]).toEqual([[], []])
      })
    )
  )
})
