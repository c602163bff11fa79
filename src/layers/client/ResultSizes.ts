/**
 * Decides how many transactions with gets share a frame and a place in a session's window (SPEC §7).
 *
 * A session keeps only 1 MiB of results for retries, and further sessions would take room from other clients.
 * So transactions share only while this client's results have proved to be small. One large result ends the
 * sharing for good. Proof: `test/layers/client/LargeResults.test.ts`.
 */

import * as Limits from "../../domain/Limits.ts"
import * as KvFrame from "../../domain/server/api/KvFrame.ts"
import { largeMax } from "./SessionWindow.ts"

/** A frame has room for the results of this many transactions with one get. */
export const sharingMax = KvFrame.resultBytesMax / Limits.valueBytesMax
/** A full window of such results fills only a quarter of what the session keeps. */
export const smallBytesMax = Limits.sessionResultBytesMax / (4 * largeMax * sharingMax)
const samplesMin = 16

/** The sizes of the results that one client's transactions with gets have had. Mutable. */
export class ResultSizes {
  private smallCount = 0
  private hasLarge = false

  note({ length }: Uint8Array): void {
    if (length > smallBytesMax) this.hasLarge = true
    else this.smallCount += 1
  }

  /** How many transactions may take the place of one. */
  get sharing(): number {
    return this.hasLarge || this.smallCount < samplesMin ? 1 : sharingMax
  }
}
