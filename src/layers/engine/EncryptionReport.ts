/**
 * On every node, emits an event when the replicated encryption state changes. The events are a new phase, a
 * new active DEK, and the end of a rewrite.
 *
 * Each event is emitted once, and only after its change is applied. Proof:
 * `test/layers/telemetry/NodeEvents.test.ts`.
 */
import type { Resealing } from "../../domain/apply/RewriteRecord.ts"
import * as SidecarState from "../../domain/encryption/SidecarState.ts"
import type { Applier } from "../../services/engine/Applier.ts"
import type { Telemetry } from "../../services/telemetry/Telemetry.ts"

type EncryptionState = Pick<Applier["Service"], "resealing" | "sidecar">

export class EncryptionReport {
  private readonly telemetry: Telemetry["Service"]
  private before: SidecarState.SidecarState
  private rewrite: Resealing | undefined

  constructor(telemetry: Telemetry["Service"], initial: EncryptionState) {
    this.telemetry = telemetry
    this.before = initial.sidecar
    this.rewrite = initial.resealing
  }

  /** Called at the end of each round. */
  applied({ resealing, sidecar }: EncryptionState): void {
    if (resealing !== this.rewrite) this.rewritten(resealing)
    const { before } = this
    if (sidecar === before) return
    this.before = sidecar
    const phase = SidecarState.phase(sidecar)
    if (phase !== SidecarState.phase(before) && phase !== 0) {
      const index = phase === 1 ? sidecar.storageEnvelopeIndex : sidecar.raftEnvelopeCutoverIndex
      this.telemetry.report({ _tag: "PhaseEntered", phase, index })
    }
    for (const purpose of ["storage", "raft"] as const) {
      const keyId = sidecar.active[purpose]
      const isRotated = before.active[purpose] !== 0 && before.active[purpose] !== keyId
      const index = SidecarState.keyOf(sidecar, keyId)?.createdIndex
      if (isRotated && index !== undefined) {
        this.telemetry.report({ _tag: "DekRotated", purpose, keyId, index })
      }
    }
  }

  private rewritten(rewrite: Resealing | undefined): void {
    const endedBefore = this.rewrite?.endedIndex ?? 0
    this.rewrite = rewrite
    if (rewrite === undefined || rewrite.endedIndex <= endedBefore) return
    const { endedIndex: index, keyId, seenCount } = rewrite
    this.telemetry.report({ _tag: "RewriteEnded", keyId, index, seenCount })
  }
}
