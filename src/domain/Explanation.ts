/**
 * The two parts of an error's message. An error offers them if other code quotes it with different advice.
 * That code must not cut the finished message, because a path or a cause can contain any character.
 *
 * Proof: `test/domain/Explanation.test.ts`.
 */
import * as Predicate from "effect/Predicate"

/** The parts of an error's message. */
export interface Explanation {
  /** What failed, and why. */
  readonly finding: string
  /** What to do about it, as the clauses that follow the finding. */
  readonly advice: ReadonlyArray<string>
}

export const format = ({ advice, finding }: Explanation): string => [finding, ...advice].join("; ")

export const isOfferedBy = (
  error: unknown
): error is Error & { readonly explanation: Explanation } =>
  Predicate.hasProperty(error, "explanation") && Predicate.hasProperty(error.explanation, "finding")

/** Returns the error's own parts. If the error offers none, its whole message is the finding. */
export const of = (error: { readonly message: string }): Explanation =>
  isOfferedBy(error) ? error.explanation : { finding: error.message, advice: [] }
