/** The errors of watches and of the history. */
import * as Schema from "effect/Schema"
import { Revision } from "../Ids.ts"

/**
 * The history no longer reaches back to `from`, on any member. `oldest` is the first revision that can still
 * be watched.
 */
export class Compacted extends Schema.TaggedError<Compacted>()("Compacted", {
  from: Revision,
  oldest: Revision
}) {
  override get message() {
    return `changes are kept from revision ${this.oldest} on, not from ${this.from}; read the keys again, and watch from the revision of that answer plus one`
  }
}

/** The requested size of the history is not within the limits. */
export class HistoryBytesOutOfRange extends Schema.TaggedError<HistoryBytesOutOfRange>()(
  "HistoryBytesOutOfRange",
  { bytes: Schema.Number, bytesMin: Schema.Int, bytesMax: Schema.Int }
) {
  override get message() {
    return `the size of the history must be ${this.bytesMin} to ${this.bytesMax} bytes, not ${this.bytes}`
  }
}

/** The request needs a newer level, because members of earlier releases could not read it. */
export class UpgradeUnfinished extends Schema.TaggedError<UpgradeUnfinished>()(
  "UpgradeUnfinished",
  {}
) {
  override get message() {
    return "not every member supports this feature yet; run `sealog upgrade finish` first"
  }
}
