/**
 * Reads the code of an error that Node or a native library has thrown.
 *
 * Jest runs code in a context with its own `Error`, so Node's errors are not instances of it there.
 * Proof: `test/layers/storage/ForeignErrors.test.ts`.
 */
import * as Predicate from "effect/Predicate"

/** Returns a code such as `ENOENT`, or `undefined`. SQLite's own code is in the field `errcode`. */
export const of = (error: unknown, field: "code" | "errcode" = "code"): unknown =>
  Predicate.hasProperty(error, field) ? error[field] : undefined

/** True if the file system has refused this user. */
export const isDenial = (error: unknown): boolean => of(error) === "EACCES"
