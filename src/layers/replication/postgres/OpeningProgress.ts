/**
 * Logs how far an instance has come in opening its log, because it may answer no probe meanwhile (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/Opening.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { mebibyte } from "../../../domain/Limits.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"

type Log = SharedLog["Service"]

export interface OpeningProgress {
  /** The log for the opening, whose reads show the progress. */
  readonly log: Log
  /** Logs the progress until it is interrupted. */
  readonly report: Effect.Effect<never>
}

const reportMillis = 10_000

export function make(shared: Log): OpeningProgress {
  let step = "waiting for the cache or the database"
  const read: Log["read"] = (reading) =>
    Effect.map(shared.read(reading), (page) => {
      step = `replaying the entries after ${reading.after.index}, up to ${page.head.last.index}`
      return page
    })
  const outline: Log["outline"] = (after) =>
    Effect.map(shared.outline(after), (page) => {
      step = `listing the entries after ${after.index}, up to ${page.head.last.index}`
      return page
    })
  const snapshot: Log["snapshot"] = Effect.map(shared.snapshot, (stored) => {
    if (stored === undefined) return undefined
    const total = stored.size === undefined ? "" : ` of ${Math.ceil(stored.size / mebibyte)}`
    const bytes = Stream.suspend(() => {
      let readBytes = 0
      return Stream.map(stored.bytes, (piece) => {
        readBytes += piece.length
        step = `loading the snapshot, at ${Math.floor(readBytes / mebibyte)}${total} MiB`
        return piece
      })
    })
    return { ...stored, bytes }
  })
  const line = Effect.suspend(() => Effect.logInfo(`still opening the log: ${step}`))
  return {
    log: { ...shared, outline, read, snapshot },
    report: Effect.forever(Effect.delay(line, reportMillis))
  }
}
