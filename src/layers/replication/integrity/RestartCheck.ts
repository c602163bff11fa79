/**
 * Asks periodically whether a start would find the files and the KEK that this node is using (SPEC §17).
 *
 * A finding never halts the node or makes it unready, because the restart is what would lose the data.
 * Proof: `test/layers/replication/integrity/RestartCheck.test.ts`, `test/e2e/RestartCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as RestartRisk from "../../../domain/base/telemetry/RestartRisk.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { isInDatabase, SharedLead } from "../../../services/replication/SharedLead.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { noFiles, OpenFiles } from "../../../services/storage/OpenFiles.ts"
import * as FileWatch from "../../base/runtime/FileWatch.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

const taskName = "restart check"

const watchFiles = Effect.gen(function* () {
  const files = yield* OpenFiles
  if (files === noFiles) return
  const telemetry = yield* Telemetry
  const lead = Option.getOrUndefined(yield* Effect.serviceOption(SharedLead))
  const check = Effect.gen(function* () {
    // A start rebuilds the directory of a log that is in a database.
    const detached = isInDatabase(lead) ? undefined : yield* files.check
    telemetry.counters.isLogDeleted = detached?.isLogDeleted === true
    publish(telemetry, "files", detached?.detail)
  })
  yield* Periodic.watch(taskName, check)
})

const watchKek = Effect.gen(function* () {
  const { checkSource } = yield* Keystore
  if (checkSource === undefined) return
  const sidecar = yield* Sidecar
  const telemetry = yield* Telemetry
  const sealing = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))?.sealing
  const warn = (detail: string): void => telemetry.report({ _tag: "KekFileUnreadable", detail })
  const check = Effect.fnUntraced(function* (setProblem: (problem: string | undefined) => void) {
    const { keys } = sidecar.state()
    const verdict = yield* checkSource(keys)
    if (verdict === undefined) return
    const { mismatch, problem } = verdict
    setProblem(problem)
    telemetry.counters.kekProblem = problem
    const isEnding = mismatch === undefined && telemetry.counters.restartRisks.has("kek")
    // A start opens `NODE-KEY` too, which gets a new slot later than the data keys.
    if (isEnding && keys[0] && sealing?.isSealedFor(keys[0].wrapped) === false) return
    publish(telemetry, "kek", mismatch)
  })
  yield* FileWatch.fork(taskName, warn, check)
})

/** Logs only the beginning and the end of a finding. */
function publish(
  { counters: { restartRisks }, report }: Telemetry["Service"],
  reason: RestartRisk.Reason,
  detail: string | undefined
): void {
  if (detail === undefined) {
    if (restartRisks.delete(reason)) report({ _tag: "RestartRiskEnded", reason })
    return
  }
  const isNew = !restartRisks.has(reason)
  restartRisks.set(reason, detail)
  if (isNew) report({ _tag: "RestartUnsafe", reason, detail, advice: RestartRisk.remedyOf(reason) })
}

/** Each question has its own fiber, so that a KEK on a disk that hangs cannot hide the other finding. */
export const layer: Layer.Layer<never, never, Keystore | Sidecar | Telemetry> = Layer.effectDiscard(
  Effect.andThen(watchFiles, watchKek)
)
