/** SPEC §21: a node that reports its removal serves no further client. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Headers from "effect/http/Headers"
import * as Layer from "effect/Layer"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as Drain from "../../../../src/layers/server/rpc/Drain.ts"
import * as Requests from "../../../../src/layers/server/rpc/Requests.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"

it.effect(
  "a node refuses the very next client request with NotLeader once it knows that it was removed from the cluster",
  () => {
    let isRemoved = false
    const status = NodeStatus.of({
      read: () => ({ clusterId: "c".repeat(32), memberId: 1, nodeName: "n1" }) as never,
      unready: () => (isRemoved ? { reason: "Removed", detail: "it was removed" } : undefined)
    })
    return Effect.gen(function* () {
      const { serve } = yield* Requests.make
      const request = serve({ headers: Headers.empty }, Effect.succeed("served"))
      expect(yield* request).toBe("served")
      isRemoved = true
      expect(yield* Effect.flip(request)).toMatchObject({
        _tag: "NotLeader",
        detail: "it was removed"
      })
    }).pipe(
      Effect.provide(Layer.provide(Drain.layer, NodeConfigLive.layer())),
      Effect.provideService(NodeStatus, status),
      Effect.provideService(RequestCaller, { _tag: "Client", pin: "a".repeat(64) as Pin })
    )
  }
)
