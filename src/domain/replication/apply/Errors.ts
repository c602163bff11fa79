/**
 * The failures of applying an entry. Each of them halts the node at that entry (SPEC §11).
 *
 * Proof: `test/domain/replication/apply/Applier.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as Explanation from "../../Explanation.ts"
import { EncryptionApplyFailed, RaftUnwrapFailed } from "../../encryption/Errors.ts"
import * as MemoryShortage from "../../MemoryShortage.ts"
import * as ReadableError from "../../ReadableError.ts"

/**
 * The entry cannot be decoded, or the state machine could not apply it. `detail` is the underlying error's
 * message. Sealog's own messages contain no keys or values. But if `reason` is `machineThrew`, then `detail`
 * and `cause` come from the application's state machine, and may contain user data.
 */
export class ApplyFailed extends ReadableError.WithSchema<ApplyFailed>()("ApplyFailed", {
  groupId: Schema.Int,
  index: Schema.Int,
  term: Schema.Int,
  reason: Schema.Literals([
    "badEnvelope",
    "unknownOpcode",
    "malformed",
    "valueCorrupted",
    "recordCorrupted",
    "machineThrew"
  ]),
  detail: Schema.String,
  cause: Schema.optionalKey(Schema.Defect())
}) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const head = `log entry ${this.index} of term ${this.term} in group ${this.groupId} cannot be applied (${this.reason})`
    if (this.reason === "machineThrew") {
      const remedy = MemoryShortage.isCauseOf(this.cause)
        ? `${MemoryShortage.remedy},`
        : "fix the state machine"
      const advice = `${remedy} and restart the node, which replays this entry`
      return { finding: `${head}: ${this.detail}`, advice: [advice] }
    }
    const { advice, finding } = Explanation.isOfferedBy(this.cause)
      ? this.cause.explanation
      : { finding: this.detail, advice: [] }
    return { finding: `${head}: ${finding}`, advice }
  }
}

/** The errors that halt a node because it cannot apply a committed entry. */
export type ApplyFailure = RaftUnwrapFailed | EncryptionApplyFailed | ApplyFailed

export const isApplyFailure = (error: unknown): error is ApplyFailure =>
  error instanceof RaftUnwrapFailed ||
  error instanceof EncryptionApplyFailed ||
  error instanceof ApplyFailed
