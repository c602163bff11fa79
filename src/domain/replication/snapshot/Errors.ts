/**
 * The errors for an unusable snapshot (SPEC §16).
 *
 * Proof: `test/domain/replication/snapshot/SnapshotHeader.test.ts`, `test/domain/encryption/Errors.test.ts`.
 */

import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as CacheAdvice from "../../CacheAdvice.ts"
import * as ReadableError from "../../ReadableError.ts"
import * as RescueAdvice from "../../RescueAdvice.ts"

/** The bytes are not a snapshot, or the snapshot is incomplete or damaged. */
export class SnapshotCorrupted extends ReadableError.WithSchema<SnapshotCorrupted>()(
  "SnapshotCorrupted",
  {
    reason: Schema.Literals([
      "notASnapshot",
      "truncated",
      "outOfRange",
      "notCanonical",
      "malformed",
      "checksumMismatch",
      "chunkMissing",
      "rowsMissing",
      "afterEnd",
      "altered",
      "slotUnknown"
    ]),
    /** True if the bytes arrived intact, but hold a row that was damaged before the snapshot was taken. */
    hasDamagedRow: Schema.optionalKey(Schema.Boolean),
    /** If other bytes follow a complete snapshot file: the size of the snapshot. */
    snapshotBytes: Schema.optionalKey(Schema.Int),
    /** If the file is compressed: the program that can unpack it, such as `gzip`. */
    compressor: Schema.optionalKey(Schema.String)
  }
) {
  override get message() {
    if (this.hasDamagedRow === true) {
      return "the snapshot holds a row that was damaged before the snapshot was taken. Run `sealog check` to find the damaged member. If this is your only backup, `sealog snapshot restore --skip-damaged` restores the other keys"
    }
    const problem = `these bytes are not a usable snapshot (${this.reason})`
    if (this.snapshotBytes !== undefined) {
      return `${problem}: other bytes follow its end, such as messages after \`2>&1\`. Rescue it with \`head -c ${this.snapshotBytes} FILE > NEW\``
    }
    if (this.compressor !== undefined) {
      return `${problem}: the file is compressed with ${this.compressor}. Unpack it with \`${this.compressor} -dc < FILE > NEW\``
    }
    const rescue =
      this.reason === "notASnapshot"
        ? ". If the file begins with messages, as after `2>&1`, drop one line at a time with `tail -n +2 FILE > NEW`"
        : ""
    return `${problem}; use another snapshot, or fetch this one again${rescue}`
  }
}

export const corrupted = (reason: SnapshotCorrupted["reason"]) =>
  Result.fail(new SnapshotCorrupted({ reason }))

/** The snapshot has a format that this release cannot read. Upgrade Sealog, and try again. */
export class SnapshotVersionUnknown extends ReadableError.WithSchema<SnapshotVersionUnknown>()(
  "SnapshotVersionUnknown",
  { version: Schema.Int }
) {
  override get message() {
    const { version } = this
    const versionText =
      version > 0x20 && version < 0x7f ? String.fromCharCode(version) : `byte ${version}`
    return `this snapshot has version ${versionText}, which this release does not know; upgrade this node and try again`
  }
}

/** The chunks of a snapshot are intact, but their content does not match the snapshot's header. */
export class SnapshotInconsistent extends ReadableError.WithSchema<SnapshotInconsistent>()(
  "SnapshotInconsistent",
  {
    ceiling: Schema.Int,
    reason: Schema.Literals(["empty", "appliedIndex", "term", "cutover", "cluster"])
  }
) {
  override get message() {
    return `the snapshot at log index ${this.ceiling} was not installed, because its content does not match its header (${this.reason}). The node will fetch the snapshot again. If the error persists, check the member that sends the snapshot`
  }
}

/** The state was not copied, because it is damaged (SPEC §26). `detail` never contains the name of a key. */
export class StateDamaged extends ReadableError.WithSchema<StateDamaged>()("StateDamaged", {
  detail: Schema.String
}) {
  override get message(): string {
    const advice = `run \`sealog check\`, and use a healthy member. If there is none, save the other keys with \`sealog kv export --skip-damaged\` ${RescueAdvice.plaintextNote} or \`sealog recover --skip-damaged\``
    return `the state is damaged, so it was not copied: ${this.detail}; ${CacheAdvice.repairOr(advice)}`
  }
}
