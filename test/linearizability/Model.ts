/**
 * The sequential specification of an object, against which a history is checked.
 *
 * A model describes one key or one object. Its `step` must depend only on its arguments.
 */

/** The output of an operation whose result is unknown, and which may not have taken effect at all. */
export const unknownOutcome: unique symbol = Symbol("unknown outcome")

/** Returned by `step` if the operation cannot have this output in this state. */
export const impossible: unique symbol = Symbol("impossible")

export interface Model<State, Input, Output> {
  readonly initial: State
  /** Returns the next state, which must be `state` itself if the operation changes and reveals nothing. */
  readonly step: (
    state: State,
    input: Input,
    output: Output | typeof unknownOutcome
  ) => State | typeof impossible
  /** Returns whether an operation with this output leaves the object unchanged in every state. */
  readonly isRead: (input: Input, output: Output) => boolean
  /**
   * Returns whether the operation hides the change just before it, so that this change allows no additional
   * future. That is true of an unconditional write.
   */
  readonly isOverwrite: (input: Input, output: Output | typeof unknownOutcome) => boolean
  /** Groups states for memoization. States with different keys are never compared. */
  readonly keyOf: (state: State) => string
  /**
   * For two states with the same `keyOf`: returns whether everything that can follow `other` can also follow
   * `state`. Must be reflexive and transitive. By default, states with the same key are equal.
   */
  readonly covers?: (state: State, other: State) => boolean
  /** Different inputs must have different descriptions. */
  readonly describeInput: (input: Input) => string
  readonly describeOutput: (output: Output) => string
  readonly describeState: (state: State) => string
}
