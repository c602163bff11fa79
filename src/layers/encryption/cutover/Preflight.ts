/**
 * Runs the checks that a cutover must pass before it pauses writes. If a check fails, nothing has changed yet
 * (SPEC §12, §14).
 *
 * `domain/encryption/cutover/Preflight` makes the decisions; this module gathers the facts from the node and
 * cluster.
 * Proof: `test/layers/encryption/cutover/Cutover.test.ts`, `CutoverCluster.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import type { CutoverState } from "../../../domain/encryption/cutover/CutoverMachine.ts"
import type * as CutoverTimings from "../../../domain/encryption/cutover/CutoverTimings.ts"
import * as Preflight from "../../../domain/encryption/cutover/Preflight.ts"
import { LeaderNotReady } from "../../../domain/replication/engine/Errors.ts"
import { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import type { Cutover, CutoverFailure } from "../../../services/encryption/Cutover.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

type Accepted = Exclude<Preflight.Decision, { readonly _tag: "Refused" }>

const failIfRefused = (decision: Preflight.Decision): Effect.Effect<Accepted, Preflight.Refusal> =>
  decision._tag === "Refused" ? Effect.fail(decision.refusal) : Effect.succeed(decision)

const millisOf = <A, E, R>(wait: Effect.Effect<A, E, R>) =>
  Effect.map(Effect.timed(wait), ([duration]) => Duration.toMillis(duration))

/** Builds the checks. The `state` argument returns the current state of the cutover on this node. */
export const make = Effect.fnUntraced(function* (state: () => CutoverState) {
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  const sidecar = yield* Sidecar
  const space = yield* FreeSpace
  const { registrationTimeoutMillis } = yield* NodeConfig

  const facts = (): Preflight.Facts => ({
    state: state(),
    intake: engine.intake(),
    sidecar: sidecar.state(),
    markerCounts: engine.markerCounts(),
    spaceLow: space.refusal()
  })
  const awaitRegistration = RunningClock.timeoutOrElse(engine.sealingReady, {
    duration: registrationTimeoutMillis,
    orElse: () => Effect.fail(new LeaderNotReady({ awaits: "registration" }))
  })
  const decided = Effect.suspend(() => failIfRefused(Preflight.decide(facts())))

  const dryRun: Cutover["Service"]["dryRun"] = Effect.gen(function* () {
    const before = yield* decided
    if (before._tag === "AlreadyActive") return { cutoverIndex: before.cutoverIndex, nodes: [] }
    const nodes = yield* gate.survey
    yield* awaitRegistration
    const after = yield* failIfRefused(Preflight.decideAgain(before, facts()))
    return { cutoverIndex: after._tag === "Ready" ? undefined : after.cutoverIndex, nodes }
  })
  return {
    decided,
    /**
     * Checks that every member supports encryption. Then waits until this leader has registered in the log as
     * a writer. Only a registered writer may encrypt entries. Returns how long each of the two steps took.
     */
    passGate: Effect.gen(function* (): Effect.fn.Return<CutoverTimings.Preceding, CutoverFailure> {
      return { gate: yield* millisOf(gate.check), registration: yield* millisOf(awaitRegistration) }
    }),
    /** Repeats the checks synchronously, with the current facts. */
    decidedAgain: (ready: Preflight.Ready) => Preflight.decideAgain(ready, facts()),
    dryRun
  }
})
