/**
 * Logs once when requests start to be refused for lack of space, and once when space has recovered.
 * Recovery needs a margin, or a disk at the mark would log at every request. Proof:
 * `test/layers/telemetry/NodeEvents.test.ts`.
 */
import type { SpaceLow } from "../../domain/engine/Errors.ts"
import { isAmple } from "../../domain/engine/SpaceBudget.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { Telemetry } from "../../services/telemetry/Telemetry.ts"

export class SpaceReport {
  private readonly space: FreeSpace["Service"]
  private readonly telemetry: Telemetry["Service"]
  /** The mark that free space has fallen below; `undefined` while there is enough. */
  private freeBytesMin: number | undefined = undefined

  constructor(space: FreeSpace["Service"], telemetry: Telemetry["Service"]) {
    this.space = space
    this.telemetry = telemetry
  }

  refused({ freeBytesMin }: SpaceLow): void {
    if (this.freeBytesMin !== undefined) return
    this.freeBytesMin = freeBytesMin
    const freeBytes = this.space.freeBytes()
    this.telemetry.report({ _tag: "SpaceBelowMark", freeBytes, freeBytesMin })
  }

  takenIn(): void {
    const { freeBytesMin } = this
    if (freeBytesMin === undefined) return
    const freeBytes = this.space.freeBytes()
    if (!isAmple(freeBytes, { freeBytesMin })) return
    this.freeBytesMin = undefined
    this.telemetry.report({ _tag: "SpaceAboveMark", freeBytes, freeBytesMin })
  }
}
