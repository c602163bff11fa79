/** Every client operation has a method that reaches a node over a real socket. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { Pin } from "../../../src/domain/Ids.ts"
import { SnapshotFileReader } from "../../../src/domain/replication/snapshot/SnapshotFile.ts"
import { operations } from "../../../src/domain/server/api/Operations.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { ClusterOperations } from "../../../src/services/client/ClusterOperations.ts"
import { servedNode } from "../../support/ServedNode.ts"

const clientAt = (address: string) =>
  Effect.map(Layer.build(SealogClient.layer({ endpoints: [address] })), (client) =>
    Context.get(client, ClusterOperations)
  )

describe("a client's `ClusterOperations` service", () => {
  it.live(
    "has a method for every RPC operation, except those that only members call or that another service provides",
    () =>
      Effect.gen(function* () {
        const { address } = yield* servedNode
        const methods = Object.keys(yield* clientAt(address)).toSorted()
        const left = Object.keys(operations).filter(
          (tag) => !methods.some((method) => method.toLowerCase() === tag.toLowerCase())
        )
        expect(left.filter((tag) => !/^(Kv|Lease|Purge|Watch)/.test(tag)).toSorted()).toEqual([
          // `grantAccess` and `changeAccess` send these.
          ...["AccessAddSeveral", "AccessChange"],
          ...["AccessSeen", "AccessUsers", "CheckHealth", "CheckPage", "CheckScan", "CheckVerdict"],
          // `encryptEverything` asks for these.
          ...["EncryptionPreflight", "EncryptionRoom"],
          ...["MemberClock", "MemberExpire", "MemberRoom", "MemberStanding", "ReplicaCloseSession"],
          ...["ReplicaOpenSession", "ReplicaPropose", "ReplicaProposeOnce", "ReplicaRead"],
          // A rewrite is a procedure, of which the second is one step. The first is always refused.
          ...["Rewrite", "RewriteByCopy"],
          // `rotateDataKeys` sends these.
          ...["RotationBegin", "RotationFinish"]
        ])
        expect(methods).toContain("accessList")
      })
  )

  it.live(
    "returns a node's results for administrative calls, and typed errors for calls that the node refuses",
    () =>
      Effect.gen(function* () {
        const { address } = yield* servedNode
        const cluster = yield* clientAt(address)
        const status = yield* cluster.adminStatus()
        const audit = yield* cluster.clusterAudit()
        expect(audit.members.map(({ id }) => id)).toEqual([status.memberId])
        expect(yield* cluster.accessList()).toEqual([])
        const unknown = yield* Effect.flip(cluster.retireDek({ keyId: 99 as never }))
        expect(unknown._tag).toBe("DekUnknown")
        const refused = yield* Effect.flip(cluster.memberAccept({ nodeName: status.nodeName }))
        expect(refused._tag).toBe("AccessDenied")
        const grant = { name: "app", role: "read", prefix: new Uint8Array() } as const
        const pin = "ab".repeat(32) as Pin
        const noKeys = yield* Effect.flip(cluster.accessAdd({ ...grant, pin }))
        expect(noKeys._tag).toBe("AccessRefused")
      })
  )

  it.live(
    "returns a finite stream from `snapshotSave`, which holds a snapshot file of that cluster",
    () =>
      Effect.gen(function* () {
        const { address } = yield* servedNode
        const cluster = yield* clientAt(address)
        const pieces = yield* Stream.runCollect(cluster.snapshotSave)
        const reader = new SnapshotFileReader()
        for (const piece of pieces) reader.push(piece)
        expect((yield* Effect.fromResult(reader.head()))?.clusterId).toBe(
          (yield* cluster.adminStatus()).clusterId
        )
      })
  )
})
