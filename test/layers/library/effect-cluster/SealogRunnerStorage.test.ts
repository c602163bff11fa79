/** Runs the runner storage contract of an Effect cluster against Sealog. */

import * as Context from "effect/Context"
import * as RunnerStorage from "effect/cluster/RunnerStorage"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as SealogRunnerStorage from "../../../../src/layers/library/effect-cluster/SealogRunnerStorage.ts"
import { describeRunnerStorage } from "../../../contracts/RunnerStorage.ts"
import { servedNode } from "../../../support/ServedNode.ts"

describeRunnerStorage(
  "Sealog's RunnerStorage with one client per runner",
  Effect.map(servedNode, ({ address }) => (shardLockExpiration: number) => {
    const storage = SealogRunnerStorage.layer({ prefix: "cluster/" }).pipe(
      Layer.provide(ShardingConfig.layer({ shardLockExpiration })),
      Layer.provide(Layer.fresh(SealogClient.layer({ endpoints: [address] })))
    )
    return Effect.map(Effect.orDie(Layer.build(storage)), (context) =>
      Context.get(context, RunnerStorage.RunnerStorage)
    )
  })
)

describeRunnerStorage(
  "Effect's in-memory RunnerStorage",
  Effect.map(RunnerStorage.makeMemory, (storage) => () => Effect.succeed(storage)),
  1
)
