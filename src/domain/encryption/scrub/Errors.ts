/**
 * The errors of a scrub (SPEC §18). The operator can fix each cause and run the command again.
 *
 * Proof: `test/domain/encryption/scrub/ScrubPlan.test.ts`,
 * `test/layers/server/forwarding/ClusterScrub.test.ts`.
 */
import * as Schema from "effect/Schema"
import { LogIndex, NodeName } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"
import * as StepAdvice from "../StepAdvice.ts"

/**
 * The scrub is refused because the log is not encrypted yet. New plaintext entries would be written to the
 * scrubbed file.
 */
export class ScrubTooEarly extends ReadableError.WithSchema<ScrubTooEarly>()("ScrubTooEarly", {}) {
  override get message() {
    return `cannot scrub yet: the log is not encrypted, so new plaintext entries would be written to the scrubbed files; ${StepAdvice.cutover}`
  }
}

const reasons = {
  lagging:
    "still needs entries that the scrub would discard, so wait until it has caught up with the leader, or see in `sealog status` why it does not",
  silent: "does not answer, so start it or remove it with `sealog member remove`"
} as const

/** The scrub cannot start or continue, because of the members that are listed in `nodes`. */
export class ScrubHeldUp extends ReadableError.WithSchema<ScrubHeldUp>()("ScrubHeldUp", {
  cutoverIndex: LogIndex,
  nodes: Schema.Array(
    Schema.Struct({
      nodeName: NodeName,
      reason: Schema.Literals(["lagging", "silent"]),
      detail: Schema.optionalKey(Schema.String)
    })
  )
}) {
  override get message() {
    const problems = this.nodes.map(({ detail, nodeName, reason }) => {
      const detailText = detail === undefined ? "" : ` (${detail})`
      return `${nodeName} ${reasons[reason]}${detailText}`
    })
    return `cannot replace the members' files: ${problems.join("; ")}; then run the command again`
  }
}

/** The disk has no room for the new files in addition to the old files. */
export class ScrubSpaceLow extends ReadableError.WithSchema<ScrubSpaceLow>()("ScrubSpaceLow", {
  nodeName: NodeName,
  neededBytes: Schema.Int,
  /** The free disk space, minus the space that the node must keep free. */
  freeBytes: Schema.Int
}) {
  override get message() {
    return `node ${this.nodeName} needs ${this.neededBytes} bytes for new files but has only ${this.freeBytes} available, not counting its reserve; free some disk space, then run the command again`
  }
}

const failures = {
  behind:
    "it lags behind the leader, or cannot reach a leader; run the command again when it has caught up",
  disk: "it could not write or remove a file",
  inProgress: "a scrub is still running on it; run the command again when that scrub has ended",
  outpaced:
    "its log is too large to copy, and the backlog of entries that it has yet to apply does not shrink; check its CPU and disk, or lower the write load, then run the command again"
} as const

/** Nothing repairs a single node on a disk. */
export const lastCopyAdvice =
  "If no other member or database has the data, the check explains how `sealog recover --skip-damaged` saves the sound keys"

/** The scrub did not finish. The node's old log file or old state file may still be on its disk. */
export class ScrubNotDone extends ReadableError.WithSchema<ScrubNotDone>()("ScrubNotDone", {
  nodeName: NodeName,
  reason: Schema.Literals(["behind", "disk", "inProgress", "outpaced"]),
  /** With the reason `inProgress`: the member that is being scrubbed, if that is another member. */
  runsOn: Schema.optionalKey(NodeName),
  /** With the reason `disk`: the state is damaged, so it was not copied. */
  isDamaged: Schema.optionalKey(Schema.Boolean),
  detail: Schema.optionalKey(Schema.String)
}) {
  override get message() {
    const detailText = this.detail === undefined ? "" : ` (${this.detail})`
    if (this.isDamaged === true) {
      return `node ${this.nodeName} did not scrub its files: its state is damaged${detailText}. Run \`sealog check\`, and scrub again after the repair. ${lastCopyAdvice}`
    }
    const cause =
      this.runsOn === undefined
        ? failures[this.reason]
        : `a scrub is still running on ${this.runsOn}; run the command again when that scrub has ended`
    return `node ${this.nodeName} did not scrub its files: ${cause}${detailText}`
  }
}
