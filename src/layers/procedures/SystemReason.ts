/**
 * Extracts the operating system's reason from an error.
 *
 * Effect's `PlatformError` says which call failed. The reason that an operator needs, such as a full disk
 * or a missing file, is only in its cause. Proof: `test/e2e/KvTransfer.test.ts`.
 */
import * as Predicate from "effect/Predicate"
import * as ErrorCode from "../../domain/ErrorCode.ts"

/** Returns true if the error means that the reading end of a pipe was closed. */
export const isReaderGone = (error: Error): boolean =>
  [error, error.cause].some((each) => ErrorCode.of(each) === "EPIPE")

/** Returns the message of the error's cause. Falls back to the error's own message. */
export const of = (error: Error): string => {
  const { cause, message } = error
  return Predicate.hasProperty(cause, "message") && cause.message !== ""
    ? String(cause.message)
    : message
}
