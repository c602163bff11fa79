/**
 * Sends a snapshot between two memory transports in thousands of scheduler orders. The transfer always ends
 * on both sides, either delivered or broken (SPEC §16).
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import type { MemberId } from "../../src/domain/Ids.ts"
import { SnapshotTransferFailure } from "../../src/domain/replication/peer/Errors.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import { MemoryNetwork } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import * as TransportMemory from "../../src/layers/replication/peer/TransportMemory.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { Transport } from "../../src/services/replication/Transport.ts"
import { installSnapshot } from "../contracts/SnapshotTransfer.ts"
import { allKnown } from "../contracts/Transport.ts"
import { openingOf, peerOf } from "../support/PeerIdentities.ts"
import { Sim } from "./Sim.ts"

const pieces = [Uint8Array.of(1), Uint8Array.of(2, 3)]

/** Returns the number of bytes received, and the exits of the sender and the receiver. */
const transfer = Effect.fnUntraced(function* (network: MemoryNetwork) {
  const open = (id: number) =>
    Layer.build(
      Layer.fresh(
        Layer.provide(
          TransportMemory.layer({ network }),
          Layer.merge(Layer.succeed(Boot, openingOf(id)), NodeConfigLive.layer())
        )
      )
    ).pipe(Effect.map((context) => Context.get(context, Transport)))
  const [from, to] = [yield* open(1), yield* open(2)]
  let taken = 0
  const count = (piece: Uint8Array) =>
    Effect.sync(() => {
      taken += piece.length
    })
  const received = Deferred.makeUnsafe<void, unknown>()
  const receiver = { message: () => {}, unreachable: () => {} }
  from.attach(receiver)
  to.attach({
    ...receiver,
    snapshot: (_, bytes) =>
      Effect.onExit(Stream.runForEach(bytes, count), (exit) => Deferred.done(received, exit))
  })
  from.setPeers([peerOf(2, 2)], allKnown)
  to.setPeers([peerOf(1, 1)], allKnown)
  const sent = yield* Effect.exit(
    from.sendSnapshot(installSnapshot(1, 2), Stream.fromIterable(pieces))
  )
  return { taken, sent, received: yield* Effect.exit(Deferred.await(received)) }
}, Effect.scoped)

const broken = (peer: number) =>
  Exit.fail(new SnapshotTransferFailure({ peer: peer as MemberId, reason: "broken" }))

it("the in-memory transport delivers a whole snapshot in whatever order the fibres run", () => {
  for (let seed = 1; seed <= 10_000; seed++) {
    const exit = new Sim(seed, 4 + (seed % 20)).run(transfer(new MemoryNetwork()))
    const delivered = { taken: 3, sent: Exit.void, received: Exit.void }
    expect(exit, `seed ${seed}`).toEqual(Exit.succeed(delivered))
  }
})

it("both sides of a snapshot transfer fail if the connection breaks at any chunk", () => {
  for (let seed = 1; seed <= 4_000; seed++) {
    const network = new MemoryNetwork()
    let piecesLeft = seed % pieces.length
    network.piece = () =>
      Effect.suspend(() => (piecesLeft-- === 0 ? Effect.fail("broken") : Effect.yieldNow))
    const exit = new Sim(seed, 4 + (seed % 20)).run(transfer(network))
    expect(exit, `seed ${seed}`).toEqual(
      Exit.succeed({ taken: seed % pieces.length, sent: broken(2), received: broken(1) })
    )
  }
})
