/** The in-memory transport meets the contract, and applies the faults that a test configures. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { ClusterId, OpeningId } from "../../../../src/domain/Ids.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import {
  type Caller,
  MemoryNetwork
} from "../../../../src/layers/replication/peer/MemoryNetwork.ts"
import * as TransportMemory from "../../../../src/layers/replication/peer/TransportMemory.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { Transport } from "../../../../src/services/replication/Transport.ts"
import * as SnapshotTransferContract from "../../../contracts/SnapshotTransfer.ts"
import * as TransportContract from "../../../contracts/Transport.ts"
import { openingOf, peerOf } from "../../../support/PeerIdentities.ts"

const { allKnown, numbered, Post } = TransportContract

const openOn = (network: MemoryNetwork, count: number) =>
  Effect.forEach(
    Array.from({ length: count }, (_, at) => at + 1),
    Effect.fnUntraced(function* (id) {
      const opening = Layer.merge(
        Layer.succeed(Boot, openingOf(id)),
        NodeConfigLive.layer({ snapshotTransfersMax: 2 })
      )
      const context = yield* Layer.build(
        Layer.fresh(TransportMemory.layer({ network }).pipe(Layer.provide(opening)))
      )
      const post = new Post(Context.get(context, Transport))
      const others = Array.from({ length: count }, (_, at) => at + 1).filter((at) => at !== id)
      post.transport.setPeers(
        others.map((other) => peerOf(other, other)),
        allKnown
      )
      return post
    })
  )

TransportContract.suite("memory", (count) => openOn(new MemoryNetwork(), count))
SnapshotTransferContract.suite("memory", (count) => openOn(new MemoryNetwork(), count))

describe("MemoryNetwork", () => {
  it.effect("drops, delays and duplicates messages as its `fate` function specifies", () =>
    Effect.gen(function* () {
      const network = new MemoryNetwork()
      network.fate = (message) => {
        const number = message._tag === "Heartbeat" ? message.readPosition : 0
        return number === 1 ? [] : number === 2 ? [50, 10] : [20]
      }
      const [one, two] = yield* openOn(network, 2)
      one!.transport.send([1, 2, 3].map((number) => numbered(1, 2, number)))
      yield* TestClock.adjust(100)
      expect(two!.numbersFrom(1)).toEqual([2, 3, 2])
      expect(one!.transport.connections()[0]!.messagesDropped).toBe(1)
    })
  )

  it.effect(
    "drops messages from another cluster, and from a second copy of a data directory unless its boot count is higher",
    () =>
      Effect.gen(function* () {
        const network = new MemoryNetwork()
        const [, two] = yield* openOn(network, 2)
        const message = numbered(1, 2, 7)
        const caller = network.callerOf(message.from)!
        const callerWith = (node: Partial<Caller["node"]>) => ({
          ...caller,
          node: { ...caller.node, ...node }
        })
        const openingId = "e".repeat(32) as OpeningId
        const clusterId = "f".repeat(32) as ClusterId
        expect(network.deliver(message, { ...caller, clusterId })).toBe(false)
        expect(network.deliver(message)).toBe(true)
        expect(network.deliver(message, callerWith({ openingId }))).toBe(false)
        expect(network.deliver(message, callerWith({ openingId, bootCount: 2 }))).toBe(true)
        // The first opening now counts as the old copy.
        expect(network.deliver(message)).toBe(false)
        expect(two!.numbersFrom(1)).toEqual([7, 7])
      })
  )
})
