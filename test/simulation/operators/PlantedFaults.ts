/**
 * Faults of the procedures that the runs with operators must find. A thread plants one by editing the source
 * text as it loads, so the product needs no switch. An edit that no longer applies fails the run.
 */

export interface Edit {
  /** A path under `src`. */
  readonly file: string
  readonly from: string
  readonly to: string
}

export interface PlantedFault {
  readonly edits: ReadonlyArray<Edit>
  readonly violation: RegExp
  /** A seed that finds the fault. If it no longer does, the test tries the next seeds of the same theme. */
  readonly seed: number
}

export const all: Readonly<Record<string, PlantedFault>> = {
  scrubWithoutCatchUp: {
    edits: [
      { file: "layers/cleanup/ScrubLive.ts", from: "yield* catchUp(readIndex, nodeName)", to: "" }
    ],
    violation: /^success: ScrubMember/,
    seed: 1
  }
}
