/**
 * The errors of watches and of the history.
 *
 * Proof: `test/layers/store/WatchGaps.test.ts`, `test/layers/store/WatchLevelGuard.test.ts`.
 */
import * as Schema from "effect/Schema"
import { Revision } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"

/**
 * The changes at revision `from` have been dropped from the history on every member. `oldest` is the first
 * revision that can still be watched. If it is below `from`, the store has gone back, as after a restore, and
 * `oldest` is the store's next revision.
 */
export class Compacted extends ReadableError.WithSchema<Compacted>()("Compacted", {
  from: Revision,
  oldest: Revision
}) {
  override get message() {
    const reason =
      this.from > this.oldest
        ? `the store is only at revision ${this.oldest - 1}, as after a restore or a reset`
        : `the history starts at revision ${this.oldest}`
    return `cannot watch from revision ${this.from}, because ${reason}; read the keys again, then watch from the returned revision plus one`
  }
}

/** The requested size of the watch history is not between 8 MiB and 64 GiB. */
export class HistoryBytesOutOfRange extends ReadableError.WithSchema<HistoryBytesOutOfRange>()(
  "HistoryBytesOutOfRange",
  { bytes: Schema.Number, bytesMin: Schema.Int, bytesMax: Schema.Int }
) {
  override get message() {
    return `the size of the watch history must be ${this.bytesMin} to ${this.bytesMax} bytes, not ${this.bytes}`
  }
}

/** The request needs a level that the cluster has not reached, because a member holds the level back. */
export class UpgradeUnfinished extends ReadableError.WithSchema<UpgradeUnfinished>()(
  "UpgradeUnfinished",
  {
    /** Present if the expiry of keys was asked for. Says whether the level or the `KvStore` lacks it. */
    expiry: Schema.optionalKey(Schema.Literals(["level", "store"]))
  }
) {
  override get message() {
    if (this.expiry === "store")
      return "this KvStore cannot expire keys, because it has no method txnExpiring"
    if (this.expiry === "level") {
      return "keys can expire only from level 12, which the cluster reaches once every member is upgraded and running; `sealog upgrade finish` names the member that holds it back"
    }
    return "not every member supports this feature yet; `sealog upgrade finish` names the member that holds it back"
  }
}
