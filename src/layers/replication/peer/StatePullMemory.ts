/**
 * The in-memory version of `StatePullSocket`. It pulls over a {@link MemoryNetwork}, on which members need no
 * pins.
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import { SnapshotTransferFailure } from "../../../domain/replication/peer/Errors.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { StatePull } from "../../../services/replication/StatePull.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import type { MemoryNetwork } from "./MemoryNetwork.ts"
import { callerOf } from "./TransportMemory.ts"

const make = Effect.fnUntraced(function* (network: MemoryNetwork) {
  const boot = yield* Boot
  const caller = callerOf(boot, Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity)))
  return StatePull.of({
    pull: Effect.fnUntraced(function* ({ donor }, receive) {
      const ends = { from: boot.memberId, to: donor.id }
      const failure = (reason: SnapshotTransferFailure["reason"]) =>
        new SnapshotTransferFailure({ peer: donor.id, reason })
      const station = network.reaches(ends.from, ends.to)
        ? network.stationOf(ends, caller)
        : undefined
      if (station?.receiver.donate === undefined) return yield* failure("unreachable")
      const whileConnected = Effect.suspend(() =>
        network.stationAt(ends) === station ? Effect.void : Effect.fail("broken")
      )
      yield* station.receiver.donate(ends.from, (message, bytes) => {
        const incoming = bytes.pipe(
          Stream.tap(() => Effect.andThen(network.piece(message), whileConnected)),
          Stream.catchCause(() => Stream.fail(failure("broken")))
        )
        return Effect.mapError(receive(message, incoming), () => failure("receiverFailed"))
      })
    })
  })
})

export const layer = (options: {
  readonly network: MemoryNetwork
}): Layer.Layer<StatePull, never, Boot> => Layer.effect(StatePull, make(options.network))
