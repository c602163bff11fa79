/**
 * A history: the clients' operations, with their call and return times from a clock that the clients share.
 *
 * Two operations are ordered only if the clock shows that order. So when times are equal, every call sorts
 * before every return, and the operations count as concurrent.
 */
import { invariant } from "../../src/domain/Invariant.ts"
import type { PlantedRule } from "./PlantedRule.ts"

export interface Operation<Input, Output> {
  /** Used only in explanations. The operations of one client may overlap. */
  readonly client: string | number
  readonly input: Input
  readonly invokedAt: number
  /** `undefined` if the outcome is unknown: it may take effect at any time after its call, or never. */
  readonly returned: Returned<Output> | undefined
}

export interface Returned<Output> {
  readonly at: number
  readonly output: Output
}

/** A call or a return. */
export interface Event<Input, Output> {
  readonly _tag: "Call" | "Return"
  readonly operation: Operation<Input, Output>
  readonly at: number
}

/** Returns the calls and returns in time order. */
export function eventsOf<Input, Output>(
  operations: ReadonlyArray<Operation<Input, Output>>,
  planted?: PlantedRule
): ReadonlyArray<Event<Input, Output>> {
  const lastCall = operations.reduce((at, { invokedAt }) => Math.max(at, invokedAt), -Infinity)
  const isRealTime = planted !== "real-time order ignored"
  return operations
    .flatMap((operation): ReadonlyArray<Event<Input, Output>> => {
      const { invokedAt, returned } = operation
      invariant(returned === undefined || invokedAt <= returned.at, "no return before its call")
      const call = { _tag: "Call", operation, at: isRealTime ? invokedAt : -Infinity } as const
      if (returned !== undefined) return [call, { _tag: "Return", operation, at: returned.at }]
      if (planted === "unknown never takes effect") return []
      if (planted !== "unknown must take effect soon") return [call]
      const at = Math.max(invokedAt, lastCall - 0.5)
      return [call, { _tag: "Return", operation, at }]
    })
    .sort((a, b) => (a.at === b.at ? rank(a) - rank(b) : a.at - b.at))
}

const rank = ({ _tag }: Event<unknown, unknown>): number => (_tag === "Call" ? 0 : 1)
