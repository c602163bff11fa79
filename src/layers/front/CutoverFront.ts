/**
 * The cutover as its users call it, at a node that may not lead: the leader runs it, whole, and an election
 * is a pause. A second cutover is refused at once (SPEC §9, §12, §13).
 *
 * A caller who goes away interrupts its wait at the leader, and the cutover goes on there by the release
 * rule. What must never happen: a leader that is lost told as an answer, when its marker may be in the log
 * of the others. Proof: `test/layers/front/Forwarding.test.ts`, `CutoverCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { CutoverOutcomeUnknown } from "../../domain/encryption/Errors.ts"
import { Cutover } from "../../services/cutover/Cutover.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const cutover = yield* Cutover
  const { leader } = yield* Routes.make
  return Cutover.of({
    ...cutover,
    enableRaftEnvelope: Effect.catchTag(
      leader("EnableRaftEnvelope", undefined, cutover.enableRaftEnvelope),
      "LeaderLost",
      () => Effect.fail(new CutoverOutcomeUnknown({}))
    ),
    dryRun: leader("CutoverDryRun", undefined, cutover.dryRun, ({ cutoverIndex, nodes }) => ({
      cutoverIndex,
      nodes: nodes.map(({ nodeName, reason, softwareVersion }) => ({
        nodeName,
        softwareVersion,
        reason
      }))
    }))
  })
})

/** Stands in front of the cutover that it requires. */
export const layer: Layer.Layer<
  Cutover,
  never,
  Cutover | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(Cutover, make)
