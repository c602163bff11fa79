/** Why nobody can be told of changes. */
import * as Schema from "effect/Schema"
import { Revision } from "../Ids.ts"

/**
 * Changes from there on are forgotten, by every member alike. `oldest` is the first revision that can still
 * be asked for.
 */
export class Compacted extends Schema.TaggedError<Compacted>()("Compacted", {
  from: Revision,
  oldest: Revision
}) {
  override get message() {
    return `changes are kept from revision ${this.oldest} on, not from ${this.from}; read the keys again, and watch from the revision of that answer plus one`
  }
}

/** Not within the limits. */
export class HistoryBytesOutOfRange extends Schema.TaggedError<HistoryBytesOutOfRange>()(
  "HistoryBytesOutOfRange",
  { bytes: Schema.Number, bytesMin: Schema.Int, bytesMax: Schema.Int }
) {
  override get message() {
    return `${this.bytesMin} to ${this.bytesMax} bytes of changes can be kept, not ${this.bytes}`
  }
}

/** Members of earlier releases may not know what this is. */
export class UpgradeUnfinished extends Schema.TaggedError<UpgradeUnfinished>()(
  "UpgradeUnfinished",
  {}
) {
  override get message() {
    return "not every member can read it yet; run `sealog upgrade finish` first"
  }
}
