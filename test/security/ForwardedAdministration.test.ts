/** SPEC §21: an administrative request that one member forwards is also logged by the member that runs it. */
import { createPrivateKey } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as RpcClient from "effect/rpc/RpcClient"
import * as MemberRequests from "../support/MemberRequests.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { sealog } from "../support/ProcessSealog.ts"

it.live(
  "the leader logs an administrative request that a follower forwarded, and a follower refuses to forward another member's request",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      const { nodes } = yield* ProcessCluster.founded(all)
      const isLeader = (place: ProcessCluster.Place) =>
        Effect.map(ProcessCluster.statusOf(place), ({ role }) => role === "Leader")
      const leaderAt = (yield* Effect.forEach(all, isLeader)).indexOf(true)
      const follower = all[(leaderAt + 1) % all.length]!
      const finished = yield* sealog("upgrade", "finish", "--endpoint", follower.listen)
      assert.strictEqual(finished.code, 0, finished.stderr)
      // The follower may still accept a removed member, so it must not forward requests for other members.
      const third = all[(leaderAt + 2) % all.length]!
      const privateKey = createPrivateKey(readFileSync(join(third.directory, "NODE-KEY")))
      const toId = ((leaderAt + 1) % all.length) + 1
      const identity = yield* MemberRequests.identityOf(third)
      const rpc = yield* MemberRequests.connected(identity, {
        from: third,
        privateKey,
        to: follower,
        toId
      })
      const asOperator = { "sealog-caller": "operator" }
      const failure = yield* Effect.flip(
        rpc.ask((node) => RpcClient.withHeaders(node.UpgradeToNewest(), asOperator))
      )
      assert.strictEqual(failure._tag, "NotLeader")

      const log = yield* nodes[leaderAt]!.said(/forwarded by a member/)
      assert.match(log, /event=Administered request=UpgradeToNewest .*outcome="was so already"/)
    })
)
