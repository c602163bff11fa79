/**
 * Recognizes a lack of memory, which is neither a bug nor a fault of the disk.
 *
 * Proof: `test/domain/Explanation.test.ts`.
 */

/** The wordings of V8, of Node's buffers, and of `ENOMEM`. Unlike a code, a message survives an RPC. */
const wordings =
  /allocation failed|failed to allocate|cannot allocate memory|not enough memory|\bENOMEM\b/i

/** Whether the error says that an allocation of memory failed. */
export const isCauseOf = (error: unknown): boolean =>
  wordings.test(String((error as Partial<Error> | undefined)?.message))

/** What an operator can do about it. */
export const remedy = "free some memory, or raise the memory limit of the process"
