/** SPEC §23: the expiry of a lease never ends a later lease with the same id. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { LeaseId, NodeName } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as NodeIdentityMemory from "../../../src/layers/storage/NodeIdentityMemory.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { settled, start } from "../../support/Fibers.ts"
import { Gate, gatedNode } from "../../support/GatedLog.ts"
import { ready } from "../../support/NodeCalls.ts"

const idOf = (id: number) => LeaseId.make(`${id}`.padStart(32, "0"))
const grant = (id: number, ttlMillis: number) =>
  Leases.use((leases) => leases.grant({ leaseId: idOf(id), ttlMillis }))
const list = Leases.use((leases) => leases.list)
const hour = 3_600_000

const nodeWith = (gate: Gate, settings = {}) =>
  Layer.provide(
    gatedNode({ disk: new MemoryDisk(), gate, settings }),
    NodeIdentityMemory.layer({ nodeName: NodeName.make("n1") })
  )

const pass = Effect.fnUntraced(function* (millis: number) {
  for (let at = 0; at < millis; at += 250) yield* Effect.andThen(TestClock.adjust(250), settled)
})

describe("a lease that is granted again under its old id", () => {
  it.effect.each([0, 1])(
    "lasts its TTL if the grant arrives %i writes into a mass expiry",
    (writeCount) => {
      const gate = new Gate()
      return Effect.gen(function* () {
        yield* ready
        const ids = Array.from({ length: 4 * Limits.syncOperationsMax }, (_, at) => at + 1)
        yield* Effect.forEach(ids, (id) => grant(id, 1_000), { concurrency: 512 })
        yield* pass(750)
        gate.close()
        yield* pass(500)
        for (let at = 0; at < writeCount; at++) {
          gate.openOnce()
          yield* settled
        }
        const again = ids.filter((id) => id % 512 === 0)
        const grants = yield* start(
          Effect.forEach(again, (id) => grant(id, hour), { concurrency: "unbounded" })
        )
        gate.open()
        yield* Fiber.join(grants)
        yield* pass(2_000)
        expect(yield* list).toMatchObject(
          again.map((id) => ({ leaseId: idOf(id), ttlMillis: hour }))
        )
      }).pipe(Effect.provide(nodeWith(gate)))
    }
  )

  it.effect(
    "lasts its TTL if the old lease expires while its revocation and the grant are queued",
    () => {
      const gate = new Gate()
      return Effect.gen(function* () {
        yield* ready
        yield* grant(1, 1_000)
        yield* pass(750)
        gate.close()
        yield* start(Leases.use((leases) => leases.revoke(idOf(1))))
        const granted = yield* start(grant(1, hour))
        yield* pass(500)
        gate.open()
        yield* Fiber.join(granted)
        yield* pass(2_000)
        expect(yield* list).toMatchObject([{ leaseId: idOf(1), ttlMillis: hour }])
      }).pipe(Effect.provide(nodeWith(gate, { batchCountMax: 1 })))
    }
  )
})
