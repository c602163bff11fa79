/**
 * Lets a watcher that is up to date receive changes without waking its fiber (SPEC §22).
 *
 * The node offers each page of changes to the sink. A page that the sink accepts is delivered, and the
 * watch's stream skips it. If the sink declines, the stream continues with that page. No change is skipped or
 * repeated.
 *
 * Proof: `test/layers/server/rpc/DirectWatchers.test.ts`.
 */
import * as Context from "effect/Context"

export interface WatchSink {
  /** Offers a `ChangeFrame`, which all watchers of the span share. Returns false to decline. */
  readonly offer: (frame: Uint8Array) => boolean
  /** Sends the accepted frames. The node calls this before any other work runs. */
  readonly flush: () => void
}

/** The sink of the watch that the current fiber runs, if it has one. */
export const WatchSink: Context.Reference<WatchSink | undefined> = Context.Reference<
  WatchSink | undefined
>("sealog/WatchSink", { defaultValue: () => undefined })
