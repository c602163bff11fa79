/**
 * Sizes the next stride of a rewrite: the steps that the leader proposes together (SPEC §18).
 *
 * A stride has as many steps as the largest of three needs:
 * - Distance: its work should fill the wait for the other members and the disk.
 * - The table's end: only a step that finds no row ends a table, so that step must share a stride with the
 *   step that takes the last row. No write comes between the steps of a stride.
 * - The writers: among rows that are encrypted already, it passes twice what the clients wrote since the
 *   last stride, so that it overtakes them.
 *
 * The leader cannot see which rows the next steps will meet. So it judges by the last stride.
 * Proof: `test/domain/encryption/RewriteStride.test.ts`.
 */
import * as Num from "effect/Number"
import * as Limits from "../Limits.ts"

export interface Stride {
  readonly stepCount: number
  /** The limits of each step. */
  readonly rowsMax: number
  readonly bytesMax: number
  /**
   * What the rewrite is doing, which decides the rest before this stride. While it is `overtaking`, it must
   * not rest, because the clients could then write more than any stride passes.
   */
  readonly activity: "sealing" | "passing" | "overtaking"
}

/** What happened from the end of one stride to the end of the next. */
export interface Outcome {
  /** The rows that the steps visited, and those of them that needed sealing. */
  readonly seenCount: number
  readonly sealedCount: number
  /** The rows that clients put or deleted. Each may be a new row ahead of the rewrite. */
  readonly writtenCount: number
  readonly writtenBytes: number
  /** How long the thread ran during the stride, and how long it was idle. */
  readonly workMillis: number
  readonly waitMillis: number
}

/** A replica applies a step of this size in a few milliseconds. */
const stepRowsMax = 1_024
/** Each step costs a commit. So a step of large values grows, until it holds `stepRowsTarget` rows. */
const stepBytes = { minimum: 256 * Limits.kibibyte, maximum: Limits.mebibyte }
const stepRowsTarget = 128
/** Writes wait behind a stride, so distance alone never makes it longer than this. */
const distanceStepsMax = 8
/** These steps pass more than `GroupCommit` lets clients write while one stride is unapplied. */
const stepsMax = 64
/** A stride that was sized for large rows may meet small rows in plaintext, and must not seal too many. */
const strideRowsUsual = stepsMax * stepRowsTarget

export const first: Stride = {
  stepCount: 1,
  rowsMax: stepRowsMax,
  bytesMax: stepBytes.minimum,
  activity: "sealing"
}

/** Returns the stride that follows `last`. It has at most twice as many steps, and at most 64. */
export function after(last: Stride, outcome: Outcome): Stride {
  const { sealedCount, seenCount, waitMillis, workMillis, writtenBytes, writtenCount } = outcome
  const fittingBytes = Math.ceil((last.bytesMax * last.stepCount * stepRowsTarget) / seenCount)
  const bytesMax = seenCount === 0 ? last.bytesMax : Num.clamp(fittingBytes, stepBytes)

  const stepsInWait = workMillis > 0 ? Math.floor((last.stepCount * waitMillis) / workMillis) : 0
  const forDistance = Math.min(stepsInWait, distanceStepsMax)
  const forEnd = sealedCount === 0 ? 2 : 1
  // Clients that add keys in random order leave some plaintext in every step, so a majority decides.
  const isAmongEncrypted = 2 * sealedCount <= seenCount
  const writtenSteps = writtenCount / stepRowsMax + writtenBytes / bytesMax
  const isOvertaking = isAmongEncrypted && 2 * writtenSteps > 1
  const forWriters = isOvertaking ? Math.ceil(2 * writtenSteps) + 1 : 0

  const neededCount = Math.max(forDistance, forEnd, forWriters)
  const stepCount = Math.min(neededCount, 2 * last.stepCount, stepsMax)
  const strideRows = Math.max(strideRowsUsual, isOvertaking ? 4 * writtenCount : 0)
  return {
    stepCount,
    rowsMax: Math.min(Math.ceil(strideRows / stepCount), stepRowsMax),
    bytesMax,
    activity: isOvertaking ? "overtaking" : sealedCount > 0 ? "sealing" : "passing"
  }
}
