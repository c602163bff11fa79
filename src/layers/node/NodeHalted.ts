/**
 * The error that a program gets when its embedded node halts (SPEC §11). A halt does not end the process by
 * itself. If this error reaches `NodeRuntime.runMain`, the process exits with code 70.
 *
 * Every halt has a tagged reason that a program can match on.
 * Proof: `test/layers/node/NodeHalted.test.ts`.
 */

import * as Predicate from "effect/Predicate"
import * as Runtime from "effect/Runtime"
import * as Schema from "effect/Schema"
import { isBug } from "../../domain/Invariant.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import { exitCode } from "../../domain/replication/engine/Halt.ts"
import { preferFenced } from "../../domain/replication/log/Errors.ts"
import type { SharedLogFenced } from "../../domain/replication/postgres/Errors.ts"
import type { EngineFailure } from "../../services/replication/EngineFailure.ts"

/**
 * The node halted on an unexpected error. Unless memory ran out, this is a bug in the node, or in a layer
 * that the program provides.
 */
export class NodeBug extends ReadableError.WithSchema<NodeBug>()("NodeBug", {
  cause: Schema.Defect()
}) {
  override get message() {
    return sentenceOf(this.cause)
  }
}

/** Why a node has halted. */
export type HaltReason = EngineFailure | NodeBug | SharedLogFenced

/**
 * The node has stopped, and will not recover by itself. `reason` says why. Fix the cause and restart the
 * node.
 *
 * `Effect.catchReason("NodeHalted", "RaftUnwrapFailed", …)` catches one reason and lets the others propagate.
 * `Effect.unwrapReason("NodeHalted")` replaces this error with its reason, for use with `Effect.catchTag`.
 */
export class NodeHalted extends ReadableError.WithSchema<NodeHalted>()("NodeHalted", {
  /** The original failure or defect. */
  cause: Schema.Defect()
}) {
  /** Makes `NodeRuntime.runMain` exit with code 70. */
  override readonly [Runtime.errorExitCode] = exitCode
  /** The cause as a tagged error. */
  get reason(): HaltReason {
    return isEngineFailure(this.cause)
      ? preferFenced(this.cause)
      : new NodeBug({ cause: this.cause })
  }
  override get message() {
    return `the node has halted: ${isBug(this.cause) ? "this is a bug: " : ""}${sentenceOf(this.cause)}`
  }
}

const sentenceOf = (cause: unknown): string =>
  cause instanceof Error ? cause.message : String(cause)

/** The tags of all engine failures. The type is a record so that the compiler reports a missing tag. */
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
