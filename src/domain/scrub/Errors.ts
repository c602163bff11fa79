/** The errors of a scrub (SPEC §18). The operator can fix each cause and run the command again. */
import * as Schema from "effect/Schema"
import { LogIndex, NodeName } from "../Ids.ts"

/** The log is not cut over, so a new file would receive plaintext entries too. */
export class ScrubTooEarly extends Schema.TaggedError<ScrubTooEarly>()("ScrubTooEarly", {}) {
  override get message() {
    return "the entries of the log are not sealed yet, so a new file would hold new ones in clear; give `sealog encryption enable-raft-envelope` first"
  }
}

const reasons = {
  lagging: "still needs entries that are to be forgotten, let it catch up",
  outdated: "runs a release that does not know this command, upgrade it",
  silent: "does not answer, start it, or take it out with `sealog member remove`"
} as const

/** These members prevent the scrub from starting or continuing. */
export class ScrubHeldUp extends Schema.TaggedError<ScrubHeldUp>()("ScrubHeldUp", {
  cutoverIndex: LogIndex,
  nodes: Schema.Array(
    Schema.Struct({
      nodeName: NodeName,
      reason: Schema.Literals(["lagging", "outdated", "silent"]),
      detail: Schema.optionalKey(Schema.String)
    })
  )
}) {
  override get message() {
    const problems = this.nodes.map(({ detail, nodeName, reason }) => {
      const detailText = detail === undefined ? "" : ` (${detail})`
      return `${nodeName} ${reasons[reason]}${detailText}`
    })
    return `the files cannot be written anew: ${problems.join("; ")}; then give the command again`
  }
}

/** The new files would not fit beside the old ones. */
export class ScrubSpaceLow extends Schema.TaggedError<ScrubSpaceLow>()("ScrubSpaceLow", {
  nodeName: NodeName,
  neededBytes: Schema.Int,
  /** The free space beyond the node's reserve. */
  freeBytes: Schema.Int
}) {
  override get message() {
    return `node ${this.nodeName} needs ${this.neededBytes} bytes for new files and has ${this.freeBytes}, beside what it keeps free; free some disk space, then give the command again`
  }
}

const failures = {
  behind: "it is being sent the state by the leader; give the command again when it has caught up",
  disk: "its disk has refused",
  inProgress: "it is doing so already, for another command",
  outpaced:
    "writes come faster than its disk can copy them; give the command again when there are fewer"
} as const

/** The scrub did not finish. At least one of the two files in use is still the old file. */
export class ScrubNotDone extends Schema.TaggedError<ScrubNotDone>()("ScrubNotDone", {
  nodeName: NodeName,
  reason: Schema.Literals(["behind", "disk", "inProgress", "outpaced"]),
  detail: Schema.optionalKey(Schema.String)
}) {
  override get message() {
    const detailText = this.detail === undefined ? "" : ` (${this.detail})`
    return `node ${this.nodeName} has not written its files anew: ${failures[this.reason]}${detailText}`
  }
}
