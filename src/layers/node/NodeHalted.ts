/**
 * How a program learns that the node in it has halted, and its process ends: exit code 70 (SPEC §11).
 *
 * What must never happen: a halt whose reason a program cannot tell by its tag.
 * Proof: `test/layers/node/NodeHalted.test.ts`.
 */
import * as Predicate from "effect/Predicate"
import * as Runtime from "effect/Runtime"
import * as Schema from "effect/Schema"
import type { SharedLogFenced } from "../../domain/database-log/Errors.ts"
import { exitCode } from "../../domain/engine/Halt.ts"
import { unwrapFenced } from "../../domain/log/Errors.ts"
import type { EngineFailure } from "../../services/engine/EngineFailure.ts"

/** Something that is none of the known failures: a bug, of the node or of what was put into it. */
export class NodeBug extends Schema.TaggedError<NodeBug>()("NodeBug", {
  cause: Schema.Defect()
}) {
  override get message() {
    return sentenceOf(this.cause)
  }
}

/** What has halted a node. */
export type HaltReason = EngineFailure | NodeBug | SharedLogFenced

/**
 * The node has stopped for good, for the reason in `reason`. A start, under a mended one, goes on.
 *
 * `Effect.catchReason("NodeHalted", "RaftUnwrapFailed", …)` catches one reason and lets the others go on.
 * `Effect.unwrapReason("NodeHalted")` puts the reasons in the place of this error, for `Effect.catchTag`.
 */
export class NodeHalted extends Schema.TaggedError<NodeHalted>()("NodeHalted", {
  /** The same as it was thrown. */
  cause: Schema.Defect()
}) {
  override readonly [Runtime.errorExitCode] = exitCode
  /** Typed, to be caught by its tag. */
  get reason(): HaltReason {
    return isEngineFailure(this.cause)
      ? unwrapFenced(this.cause)
      : new NodeBug({ cause: this.cause })
  }
  override get message() {
    return `the node has halted: ${sentenceOf(this.cause)}`
  }
}

const sentenceOf = (cause: unknown): string =>
  cause instanceof Error ? cause.message : String(cause)

/** Does not compile while one is missing. */
const engineFailures: Readonly<Record<EngineFailure["_tag"], true>> = {
  ApplyFailed: true,
  EncryptionApplyFailed: true,
  LogCorrupted: true,
  LogWriteFailure: true,
  RaftUnwrapFailed: true,
  RecordCorrupted: true,
  StateWriteFailure: true
}

const isEngineFailure = (cause: unknown): cause is EngineFailure =>
  Predicate.hasProperty(cause, "_tag") &&
  typeof cause._tag === "string" &&
  Object.hasOwn(engineFailures, cause._tag)
