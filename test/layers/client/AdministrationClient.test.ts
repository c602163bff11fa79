/** A client administers a cluster through the same services as a node, over a real socket. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { NodeName } from "../../../src/domain/Ids.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { Cutover } from "../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { servedNode } from "../../support/ServedNode.ts"

describe("a client that administers a cluster over a socket", () => {
  it.live(
    "can turn on encryption of values and of the log, and caches the encryption status that it last read",
    () =>
      Effect.gen(function* () {
        const { address, node } = yield* servedNode
        const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
        const admin = Context.get(client, EncryptionAdmin)
        const cutover = Context.get(client, Cutover)

        expect(admin.status().phase).toBe(0)
        expect((yield* Effect.flip(admin.activeDek("storage")))._tag).toBe(
          "EncryptionNotBootstrapped"
        )
        expect((yield* Effect.flip(cutover.enableRaftEnvelope))._tag).toBe(
          "EncryptionNotBootstrapped"
        )
        expect((yield* admin.enableStorageEnvelope).wasAlreadyActive).toBe(false)
        expect(admin.status().phase).toBe(0)
        expect((yield* admin.readStatus).phase).toBe(1)
        expect(admin.status().phase).toBe(1)

        expect((yield* cutover.dryRun).nodes).toHaveLength(1)
        expect(yield* cutover.readTimings).toBeUndefined()
        const { cutoverIndex } = yield* cutover.enableRaftEnvelope
        expect((yield* admin.readStatus).cutoverIndex).toBe(cutoverIndex)
        expect(yield* cutover.readState).toEqual({ _tag: "Idle" })
        const timings = yield* cutover.readTimings
        expect(timings).toEqual(Context.get(node, Cutover).timings())
        expect(cutover.timings()).toEqual(timings)

        const replaced = yield* admin.activeDek("storage")
        const rotated = yield* admin.rotateDek({ purpose: "storage" })
        expect(rotated.replacedKeyId).toBe(replaced)
        expect(yield* admin.activeDek("storage")).toBe(rotated.keyId)
      })
  )

  it.live(
    "lists the members, and gets a typed error if it tries to remove an unknown member or the last voter",
    () =>
      Effect.gen(function* () {
        const { address, node } = yield* servedNode
        const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
        const cluster = Context.get(client, ClusterAdmin)
        expect(cluster.members()).toEqual([])
        const members = yield* cluster.readMembers
        expect(members).toEqual(Context.get(node, ClusterAdmin).members())
        expect(cluster.members()).toBe(members)
        const removed = yield* Effect.flip(cluster.remove("nobody" as NodeName))
        expect(removed._tag).toBe("MemberUnknown")
        expect((yield* Effect.flip(cluster.remove(members[0]!.nodeName)))._tag).toBe("LastVoter")
      })
  )
})
