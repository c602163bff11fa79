/**
 * The cutover program (SPEC §12): the steps in their order, as its caller goes through them.
 *
 * `domain/cutover/CutoverMachine` decides; this waits and proposes. Once the marker may be in the log, the
 * run belongs to the engine's events: an interruption, a client that hangs up or a time-out ends the wait,
 * at once, and never the run. What must never happen: a barrier that was closed and has nobody who will
 * open it. Proof: `test/layers/cutover/Cutover.test.ts`, `CutoverInterruption.test.ts`,
 * `test/simulation/CutoverInterruptedAnywhere.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Machine from "../../domain/cutover/CutoverMachine.ts"
import * as Preflight from "../../domain/cutover/Preflight.ts"
import * as Command from "../../domain/encryption/Command.ts"
import {
  CutoverOutcomeUnknown,
  DrainTimedOut,
  RaftDekChanged
} from "../../domain/encryption/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import { AdministrationTurn } from "../../services/administration/AdministrationTurn.ts"
import { Cutover, type CutoverDone, type CutoverFailure } from "../../services/cutover/Cutover.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { WrapFlag } from "../../services/cutover/WrapFlag.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as RunningClock from "../RunningClock.ts"
import * as CutoverPreflight from "./Preflight.ts"
import { CutoverReport } from "./Report.ts"
import { CutoverRun, CutoverRuns } from "./Runs.ts"

const make = Effect.gen(function* () {
  const barrier = yield* QuiescenceBarrier
  const turns = yield* AdministrationTurn
  const report = new CutoverReport(barrier, yield* Telemetry)
  const runs = new CutoverRuns({ barrier, wrapFlag: yield* WrapFlag, report })
  const preflight = yield* CutoverPreflight.make(() => runs.state)
  const { answered, drained, markerProposed } = yield* makeSteps
  const { drainTimeoutMillis } = yield* NodeConfig
  const told = <A, R>(preceding: Effect.Effect<A, CutoverFailure, R>) =>
    Effect.tapError(preceding, (refusal) => Effect.sync(() => report.refused(refusal)))

  const enableRaftEnvelope = Effect.gen(function* () {
    const ready = yield* told(preflight.decided)
    if (ready._tag === "AlreadyActive") return wasAlreadyActive(ready.cutoverIndex)
    const turn = yield* Effect.acquireRelease(told(turns.take("cutover")), ({ end }) =>
      Effect.sync(end)
    )
    const preceding = yield* told(preflight.gateTimings)

    // 1. Close the barrier, in the turn in which nothing refuses: another caller may have come meanwhile.
    // Who leaves this scope leaves the run, and the machine knows what that means.
    const begun = yield* Effect.acquireRelease(
      Effect.suspend((): Effect.Effect<CutoverRun | AlreadyActive, Preflight.Refusal> => {
        const decision = preflight.decidedAgain(ready)
        if (decision._tag === "Refused") return Effect.fail(decision.refusal)
        if (decision._tag === "AlreadyActive") return Effect.succeed(decision)
        return Effect.succeed(runs.begin({ ...ready, preceding, turn }))
      }),
      (run) => Effect.sync(() => run instanceof CutoverRun && run.tell({ _tag: "CallerLeft" }))
    )
    if (!(begun instanceof CutoverRun)) return wasAlreadyActive(begun.cutoverIndex)

    // 2. Wait until all that was let in is applied.
    yield* drained(begun)

    // 3. Propose the marker, in plaintext.
    yield* markerProposed(begun, ready)

    // 4. Wait until it is applied. In that moment the machine sets the wrap flag (5) and opens the
    // barrier (6), whether or not this caller is there still.
    const answer = yield* answered(begun)
    const barrierClosedMillis = barrier.closedMillis() ?? 0
    return yield* resultOf(answer, { barrierClosedMillis, drainTimeoutMillis })
  }).pipe(Effect.scoped)

  return Cutover.of({
    enableRaftEnvelope,
    dryRun: preflight.dryRun,
    state: () => runs.state,
    readState: Effect.sync(() => runs.state),
    timings: () => report.timings,
    readTimings: Effect.sync(() => report.timings)
  })
})

type AlreadyActive = Extract<Preflight.Decision, { readonly _tag: "AlreadyActive" }>

const makeSteps = Effect.gen(function* () {
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const { cutoverTimeoutMillis, drainTimeoutMillis } = yield* NodeConfig

  return {
    drained: (run: CutoverRun) =>
      RunningClock.timeoutOrElse(barrier.drained, {
        duration: drainTimeoutMillis,
        orElse: () => Effect.sync(() => run.tell({ _tag: "DrainTimedOut" }))
      }),

    /**
     * Hands the marker to the engine and returns. A fibre of its own, so that the machine learns whether
     * the marker is in the log whatever becomes of the caller, and the caller waits for no disk. It ends
     * in any case: the engine answers everybody, at the latest when it stops.
     */
    markerProposed: (run: CutoverRun, ready: Preflight.Ready) =>
      Effect.suspend(() => {
        run.tell({ _tag: "Drained" })
        if (!run.isAppending()) return Effect.void
        // Of a node that stops with the marker in hand nobody knows; of one that had stopped, we do.
        const refusal = Preflight.leadershipRefusal(ready, engine.intake())
        if (refusal !== undefined) {
          run.tell({ _tag: "MarkerRefused", rejection: refusal })
          return Effect.void
        }
        const { raftKeyId, term } = ready
        const proposed = engine.propose({
          body: Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId }),
          term,
          toBeSealed: false,
          onEvent: (event) => run.tellOfMarker(event)
        })
        const heard = Effect.match(proposed, {
          onSuccess: ({ index }) => run.tell({ _tag: "MarkerAppended", index }),
          onFailure: (rejection) =>
            run.tell(
              rejection._tag === "NodeStopped"
                ? { _tag: "TermLeft" }
                : { _tag: "MarkerRefused", rejection }
            )
        })
        return Effect.asVoid(Effect.forkDetach(heard, { startImmediately: true }))
      }).pipe(Effect.uninterruptible),

    /** At the latest when the caller has waited as long as it may. */
    answered: (run: CutoverRun) =>
      RunningClock.timeoutOrElse(Deferred.await(run.answer), {
        duration: cutoverTimeoutMillis,
        orElse: () => {
          run.tell({ _tag: "CallerTimedOut" })
          return Deferred.await(run.answer)
        }
      })
  }
})

const wasAlreadyActive = (cutoverIndex: LogIndex): CutoverDone => ({
  cutoverIndex,
  wasAlreadyActive: true,
  barrierClosedMillis: 0
})

/** What the caller is told. */
function resultOf(
  answer: Machine.CutoverAnswer,
  known: { readonly barrierClosedMillis: number; readonly drainTimeoutMillis: number }
): Effect.Effect<CutoverDone, CutoverFailure> {
  const { barrierClosedMillis, drainTimeoutMillis } = known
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

export const layer = Layer.effect(Cutover, make)
