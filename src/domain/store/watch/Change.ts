/** The changes that a watcher receives from the store (SPEC §22). */
import type { Revision } from "../../Ids.ts"

/** A change to one key. */
export type Change =
  | {
      readonly _tag: "Put"
      readonly key: Uint8Array
      readonly value: Uint8Array
      /** The revision that created the key. For a new key, it equals the revision of this change. */
      readonly createRevision: Revision
    }
  | { readonly _tag: "Delete"; readonly key: Uint8Array }

/** All changes that one request made to the watched keys, or all deletions caused by the end of one lease. */
export interface ChangeSet {
  /** The revision of the request. To resume a watch after these changes, start at `revision + 1`. */
  readonly revision: Revision
  /** Sorted by key. Each key occurs once. */
  readonly changes: ReadonlyArray<Change>
}
