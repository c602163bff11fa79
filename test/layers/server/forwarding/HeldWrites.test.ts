/** SPEC §9: every kind of write that a cutover holds back says so, at every member. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { elected, founders, inTime } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"

const [key, value] = [text("k"), text("v")]
const command = { _tag: "Put", key, value } as const
const [granted, wanted] = ["a", "b"].map((digit) => digit.repeat(32) as LeaseId)
const grant = (leaseId: LeaseId) =>
  Leases.use((leases) => leases.grant({ leaseId, ttlMillis: 600_000 }))

const writes: Record<string, Effect.Effect<unknown, unknown, KvStore | Leases>> = {
  put: KvStore.use((store) => store.put(key, value)),
  delete: KvStore.use((store) => store.delete(key)),
  txn: KvStore.use((store) => store.txn({ compares: [], onSuccess: [command], onFailure: [] })),
  frame: KvStore.use(({ together }) =>
    together!.writeAll([{ command, content: KvFrame.contentOf(command), session: undefined }])
  ).pipe(Effect.flatMap(([answer]) => Effect.fail(answer))),
  session: KvStore.use((store) => store.openSession(SessionId.make("c".repeat(32)))),
  grant: grant(wanted!),
  revoke: Leases.use((leases) => leases.revoke(granted!))
}

it.effect("a write fails with CutoverInFlight at every member if the barrier stays closed", () =>
  Effect.gen(function* () {
    const { at, cluster, leader } = yield* elected()
    yield* inTime(at(leader, grant(granted!)))
    Context.get(cluster.services(leader), QuiescenceBarrier).close()
    const calls = founders.flatMap((name) =>
      Object.entries(writes).map(([kind, write]) =>
        Effect.map(
          Effect.flip(at(name, write)),
          (failure) => `${kind} at ${name}: ${(failure as { _tag: string })._tag}`
        )
      )
    )
    const outcomes = yield* inTime(Effect.all(calls, { concurrency: "unbounded" }))
    expect(outcomes.filter((outcome) => !outcome.endsWith("CutoverInFlight"))).toEqual([])
  })
)
