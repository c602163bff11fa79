/** SPEC §15: a member answers its own removal, although the leader's answer is lost. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { NodeName } from "../../../../src/domain/Ids.ts"
import { LeaderLost } from "../../../../src/domain/replication/engine/Errors.ts"
import * as OwnRemoval from "../../../../src/layers/server/forwarding/OwnRemoval.ts"
import { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { inTime } from "../../../support/FrontedCluster.ts"

const lost = new LeaderLost({ leader: 1, cause: "the connection was closed" })

/** Runs a failing removal at the node n2, which becomes unready for `reason` a little later. */
const outcomeOf = Effect.fnUntraced(function* (name: string, failure: Error, reason: string) {
  const status = { nodeName: "n2", memberId: 2 }
  const confirm = yield* OwnRemoval.make.pipe(
    Effect.provideService(NodeStatus, { read: () => status } as never),
    Effect.provideService(NodeConfig, { proposalTimeoutMillis: 500, tickMillis: 50 } as never)
  )
  const learn = Effect.sync(() => Object.assign(status, { unready: { reason } }))
  yield* Effect.forkChild(Effect.delay(learn, 200))
  return yield* inTime(Effect.result(confirm(NodeName.make(name), Effect.fail(failure))))
})

it.effect("a removal without an answer succeeds once the node learns that it was removed", () =>
  Effect.map(outcomeOf("n2", lost, "Removed"), (outcome) =>
    expect(outcome).toEqual(Result.succeed({ id: 2 }))
  )
)

it.effect.each([
  ["the node stays a member", "n2", lost, "NoLeader"],
  ["it names another member", "n3", lost, "Removed"],
  ["the leader has refused it", "n2", new Error("refused"), "Removed"]
] as const)("a removal keeps its failure if %s", ([, name, failure, reason]) =>
  Effect.map(outcomeOf(name, failure, reason), (outcome) =>
    expect(outcome).toEqual(Result.fail(failure))
  )
)
