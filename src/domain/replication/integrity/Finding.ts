/**
 * A damaged or differing place in one member's state (SPEC §26).
 *
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Schema from "effect/Schema"

/** One damaged or differing place in a member's state. */
export const Finding = Schema.Struct({
  /**
   * - `damaged`: the row fails its own checks.
   * - `unreadable`: the rows from `key` up to `until` cannot be listed.
   * - `outvoted`: a majority of the voters has another row, or none.
   * - `differs`: the members have different rows, and no majority agrees.
   */
  problem: Schema.Literals(["damaged", "unreadable", "outvoted", "differs"]),
  /** `kv` holds the current values. The others are `leases`, `history`, `sessions` and `metadata`. */
  table: Schema.String,
  /** The row's key. In the table `kv`, this is the name of the stored key. */
  key: Schema.Uint8Array,
  /** The end of an unreadable range. Without it, the range reaches to the end of the table. */
  until: Schema.optionalKey(Schema.Uint8Array)
})
export type Finding = typeof Finding.Type

/** A report lists this many findings for one member, and only counts the rest. */
export const listedMax = 256

/** Counts findings, and keeps the first ones. Mutable. */
export class Findings {
  readonly listed: Array<Finding> = []
  count = 0

  add(finding: Finding): void {
    this.count += 1
    if (this.count <= listedMax) this.listed.push({ ...finding, key: Uint8Array.from(finding.key) })
  }
}
