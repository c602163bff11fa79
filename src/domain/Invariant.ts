/**
 * Assertions for invariants. A broken invariant is a bug, so it becomes a defect and stops the node.
 *
 * Proof: `test/domain/replication/raft/Log.test.ts`.
 */
import * as MemoryShortage from "./MemoryShortage.ts"

/** Thrown by {@link invariant}. Code must never catch it and continue. */
export class InvariantViolated extends Error {
  override readonly name = "InvariantViolated"
}

/** Throws {@link InvariantViolated} unless `condition` holds. The message states what must be true. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolated(message)
}

/** The name of an error survives an RPC, unlike its class. */
const bugNames: ReadonlyArray<unknown> = ["InvariantViolated", "RangeError", "TypeError"]

/** Whether the error comes from wrong code, and not from a disk, a network or a lack of memory. */
export const isBug = (error: unknown): boolean =>
  bugNames.includes((error as Partial<Error> | undefined)?.name) && !MemoryShortage.isCauseOf(error)
