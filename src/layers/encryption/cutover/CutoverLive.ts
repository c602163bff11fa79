/**
 * Performs the steps of the cutover in order (SPEC §12).
 *
 * `domain/encryption/cutover/CutoverMachine` makes the decisions, and this layer carries them out. Once the
 * marker (the entry that turns on log encryption) might be in the log, the cutover cannot be cancelled. From
 * then on, an interruption, a disconnect or a time-out only ends the caller's wait. The cutover itself
 * continues, and always reopens the barrier that pauses writes.
 * Proof: `test/layers/encryption/cutover/Cutover.test.ts`, `CutoverInterruption.test.ts`,
 * `test/simulation/CutoverInterruptedAnywhere.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Command from "../../../domain/encryption/Command.ts"
import type * as CutoverMachine from "../../../domain/encryption/cutover/CutoverMachine.ts"
import * as Preflight from "../../../domain/encryption/cutover/Preflight.ts"
import {
  CutoverOutcomeUnknown,
  DrainTimedOut,
  RaftDekChanged
} from "../../../domain/encryption/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import type { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import {
  Cutover,
  type CutoverDone,
  type CutoverFailure
} from "../../../services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../services/encryption/WrapFlag.ts"
import { AdminLock } from "../../../services/membership/AdminLock.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import type { Sidecar } from "../../../services/replication/Sidecar.ts"
import type { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as CutoverPreflight from "./Preflight.ts"
import { CutoverReport } from "./Report.ts"
import { type CutoverRun, CutoverRuns, markerEventOf, type RunStart } from "./Runs.ts"

/** The cutover. Its scope holds the administration lock and the closed barrier. */
const cutOver = ({ awaitDrain, awaitMarker, check, closeBarrier, proposeMarker }: Steps) =>
  Effect.gen(function* () {
    // Every member must be able to decrypt.
    const ready = yield* check
    // 1. Hold back new writes.
    const run = yield* closeBarrier(ready)
    // 2. Wait until the admitted writes are applied.
    yield* awaitDrain(run)
    // 3. Propose the marker, in plaintext.
    yield* proposeMarker(run, ready)
    // 4. Wait until the marker is applied. The run then sets the wrap flag (5) and opens the barrier (6),
    //    whether or not this caller is still waiting.
    return yield* awaitMarker(run)
  }).pipe(
    Effect.scoped,
    Effect.catchTag("AlreadyActive", ({ cutoverIndex }) =>
      Effect.succeed({ cutoverIndex, wasAlreadyActive: true, barrierClosedMillis: 0 })
    )
  )

export const layer: Layer.Layer<
  Cutover,
  never,
  | AdminLock
  | CapabilityGate
  | FreeSpace
  | NodeConfig
  | QuiescenceBarrier
  | RaftEngine
  | Sidecar
  | Telemetry
  | WrapFlag
> = Layer.effect(
  Cutover,
  Effect.gen(function* () {
    const barrier = yield* QuiescenceBarrier
    const report = new CutoverReport(barrier, yield* Telemetry)
    const runs = new CutoverRuns({ barrier, wrapFlag: yield* WrapFlag, report })
    const preflight = yield* CutoverPreflight.make(() => runs.state)
    return Cutover.of({
      enableRaftEnvelope: cutOver(yield* makeSteps(runs, preflight, report)),
      dryRun: preflight.dryRun,
      state: () => runs.state,
      readState: Effect.sync(() => runs.state),
      timings: () => report.timings,
      readTimings: Effect.sync(() => report.timings)
    })
  })
)

type Steps = Effect.Success<ReturnType<typeof makeSteps>>
type AlreadyActive = Extract<Preflight.Decision, { readonly _tag: "AlreadyActive" }>

const makeSteps = Effect.fnUntraced(function* (
  runs: CutoverRuns,
  preflight: Effect.Success<ReturnType<typeof CutoverPreflight.make>>,
  report: CutoverReport
) {
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const turns = yield* AdminLock
  const { cutoverTimeoutMillis, drainTimeoutMillis } = yield* NodeConfig
  const reportRefusal = <A, R>(step: Effect.Effect<A, CutoverFailure, R>) =>
    Effect.tapError(step, (refusal) => Effect.sync(() => report.refused(refusal)))

  return {
    /** Runs the preliminary checks, and takes the administration lock. */
    check: Effect.gen(function* () {
      const ready = yield* reportRefusal(preflight.decided)
      if (ready._tag === "AlreadyActive") return yield* Effect.fail(ready)
      const turn = yield* Effect.acquireRelease(reportRefusal(turns.take("cutover")), ({ end }) =>
        Effect.sync(end)
      )
      return { ...ready, turn, preceding: yield* reportRefusal(preflight.passGate) }
    }),

    /**
     * Repeats the checks, because another caller might have started a cutover, and closes the barrier in the
     * same synchronous step. When the scope closes, `CutoverMachine` decides whether to reopen the barrier.
     */
    closeBarrier: (ready: Preflight.Ready & RunStart) =>
      Effect.acquireRelease(
        Effect.suspend((): Effect.Effect<CutoverRun, AlreadyActive | Preflight.Refusal> => {
          const decision = preflight.decidedAgain(ready)
          if (decision._tag === "Ready") return Effect.succeed(runs.begin(ready))
          return Effect.fail(decision._tag === "Refused" ? decision.refusal : decision)
        }),
        (run) => Effect.sync(() => run.tell({ _tag: "CallerLeft" }))
      ),

    awaitDrain: (run: CutoverRun) =>
      RunningClock.timeoutOrElse(barrier.drained, {
        duration: drainTimeoutMillis,
        orElse: () => Effect.sync(() => run.tell({ _tag: "DrainTimedOut" }))
      }),

    /**
     * Hands the marker to the engine and returns without waiting for the disk. The proposal runs in its own
     * fiber, so `CutoverMachine` learns whether the marker is in the log even if the caller leaves. That
     * fiber always ends, because the engine answers every proposal, at the latest during shutdown.
     */
    proposeMarker: (run: CutoverRun, ready: Preflight.Ready) =>
      Effect.suspend(() => {
        run.tell({ _tag: "Drained" })
        if (!run.isAppending()) return Effect.void
        // Check first that this node is still running and is the leader. A failure of this check proves that
        // the marker is not in the log. A `NodeStopped` error from `propose` would leave that uncertain.
        const refusal = Preflight.leadershipRefusal(ready, engine.intake())
        if (refusal !== undefined) {
          run.tell({ _tag: "MarkerRefused", rejection: refusal })
          return Effect.void
        }
        const { raftKeyId, term } = ready
        const proposal = engine.propose({
          body: Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId }),
          term,
          toBeSealed: false,
          onEvent: (event) => run.tell(markerEventOf(event))
        })
        const reportResult = Effect.match(proposal, {
          onSuccess: ({ index }) => run.tell({ _tag: "MarkerAppended", index }),
          onFailure: (rejection) =>
            run.tell(
              rejection._tag === "NodeStopped"
                ? { _tag: "TermLeft" }
                : { _tag: "MarkerRefused", rejection }
            )
        })
        return Effect.asVoid(Effect.forkDetach(reportResult, { startImmediately: true }))
      }).pipe(Effect.uninterruptible),

    /** Waits for the result of the cutover. If the wait times out, the result is `OutcomeUnknown`. */
    awaitMarker: (run: CutoverRun) =>
      RunningClock.timeoutOrElse(Deferred.await(run.answer), {
        duration: cutoverTimeoutMillis,
        orElse: () => {
          run.tell({ _tag: "CallerTimedOut" })
          return Deferred.await(run.answer)
        }
      }).pipe(
        Effect.flatMap((answer) =>
          resultOf(answer, { barrierClosedMillis: barrier.closedMillis() ?? 0, drainTimeoutMillis })
        )
      )
  }
})

/** Converts the answer of `CutoverMachine` to the result that the caller receives. */
function resultOf(
  answer: CutoverMachine.CutoverAnswer,
  timings: { readonly barrierClosedMillis: number; readonly drainTimeoutMillis: number }
): Effect.Effect<CutoverDone, CutoverFailure> {
  const { barrierClosedMillis, drainTimeoutMillis } = timings
  switch (answer._tag) {
    case "CutOver": {
      const { cutoverIndex } = answer
      return Effect.succeed({ cutoverIndex, wasAlreadyActive: false, barrierClosedMillis })
    }
    case "RaftDekChanged":
      return Effect.fail(new RaftDekChanged({}))
    case "DrainTimedOut":
      return Effect.fail(new DrainTimedOut({ timeoutMillis: drainTimeoutMillis }))
    case "MarkerRefused":
      return Effect.fail(answer.rejection)
    case "OutcomeUnknown":
      return Effect.fail(new CutoverOutcomeUnknown({}))
  }
}
