/**
 * The reason why a node halted. It appears in the node's diagnostic output and status (SPEC §11).
 *
 * Proof: `test/layers/command/Failure.test.ts`, `test/layers/node/SealogLaunch.test.ts`.
 */
import * as Schema from "effect/Schema"

/** The exit code of a process whose node has halted: EX_SOFTWARE of sysexits.h. */
export const exitCode = 70

/** Why a node halted, as shown in the node's status. A halted node rejects writes until you restart it. */
export const Halt = Schema.Struct({
  /**
   * The tag of the error, as listed in docs/reference/node-errors.md. If a defect caused the halt, the tag is
   * `Bug`.
   */
  error: Schema.String,
  /** The message of the error. */
  reason: Schema.String,
  /** The index of the entry that failed. After a restart, the node tries that entry again. */
  index: Schema.optionalKey(Schema.Int),
  /** True if damage has halted a node that has the last copy. Such a node still answers stale reads. */
  servesStaleReads: Schema.optionalKey(Schema.Boolean)
})
export type Halt = typeof Halt.Type
