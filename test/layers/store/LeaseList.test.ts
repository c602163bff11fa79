/** SPEC §23: only an administrator sees the leases of other clients. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { LeaseId, type Pin } from "../../../src/domain/Ids.ts"
import * as Owner from "../../../src/domain/membership/grants/Owner.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready, text } from "../../support/NodeCalls.ts"

const clients = (["admin", "write", "write"] as const).map((role, at) => ({
  name: `client-${at}`,
  role,
  prefix: text(""),
  pin: `${at + 1}`.repeat(64) as Pin
}))
const leaseOf = (pin: Pin) => LeaseId.make(Owner.idOf(pin, "test", "lease"))

it.effect("a client lists only its own leases, unless its role is `admin`", () =>
  Effect.gen(function* () {
    yield* ready
    yield* inTime((yield* ClusterAdmin).raiseLevel)
    const { term } = (yield* RaftEngine).status()
    const leases = yield* Leases
    for (const grant of clients) {
      yield* (yield* Coordinator).changeAccess({ _tag: "GrantAccess", grant }, { term })
      yield* leases.grant({ leaseId: leaseOf(grant.pin), ttlMillis: 60_000 })
    }
    const all = clients.map(({ pin }) => leaseOf(pin)).toSorted()
    for (const { pin, role } of clients) {
      const list = yield* Effect.provideService(leases.list, RequestCaller, { _tag: "Client", pin })
      expect(list.map(({ leaseId }) => leaseId)).toEqual(role === "admin" ? all : [leaseOf(pin)])
    }
  }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)
