/**
 * `SeatStore` in a `MemoryDatabase`, beside the log of `SharedLogMemory`.
 *
 * Proof: `test/layers/replication/postgres/SeatMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SharedLogUnavailable } from "../../../../src/domain/replication/postgres/Errors.ts"
import * as Seat from "../../../../src/domain/replication/postgres/Seat.ts"
import type { Options } from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { SeatStore, type Write } from "../../../../src/services/replication/SeatStore.ts"

export function layer({ database, log }: Options): Layer.Layer<SeatStore> {
  const attempt = <A>(use: (stored: string) => A): Effect.Effect<A, SharedLogUnavailable> =>
    Effect.try({
      try: () => use(Buffer.from(database.read(log).records.get(Seat.recordName) ?? []).toString()),
      catch: (cause) => new SharedLogUnavailable({ log, operation: "use the seat", cause })
    })
  const write = (body: string): true => {
    const stored = database.read(log)
    const records = new Map(stored.records).set(Seat.recordName, Buffer.from(body))
    database.write(log, { ...stored, records })
    return true
  }
  const claim: Write = ({ body, expected }) =>
    attempt((stored) => (stored === expected || stored === Seat.absent) && write(body))
  return Layer.succeed(SeatStore, {
    read: attempt((stored) => stored),
    claim,
    record: claim,
    keep: ({ body, expected }) =>
      attempt((stored) => stored.startsWith(expected) && stored < body && write(body))
  })
}
