/** SPEC §16: what a directory must have to be recovered. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  MemberId,
  NodeName
} from "../../../../src/domain/Ids.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../../../src/layers/node/NodeMemory.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { LocalStore } from "../../../../src/services/storage/LocalStore.ts"

it.effect(
  "recovering a cluster from a node's data fails with NeverAMember if the node was admitted but has no log entries",
  () =>
    Effect.gen(function* () {
      const local = yield* LocalStore
      yield* local.write({
        nodeName: "n4" as NodeName,
        incarnation: "ab".repeat(16) as Incarnation,
        groupId: 0 as GroupId,
        admitted: { clusterId: "cd".repeat(16) as ClusterId, memberId: 4 as MemberId },
        bootCount: 1,
        epochs: new Map(),
        peers: new Map()
      })
      expect(yield* Effect.flip(Recovery.takenForCommitted)).toMatchObject({ _tag: "NeverAMember" })
    }).pipe(
      Effect.provide(
        NodeMemory.stores({ disk: new MemoryDisk() }).pipe(Layer.provide(NodeConfigLive.layer()))
      )
    )
)
