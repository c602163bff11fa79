/**
 * The configurations that a search has visited. A configuration is a possible state of the object at one
 * moment, together with the operations that have taken effect.
 *
 * A configuration is dropped only if another one allows every future that it allows. The other must have done
 * the same open operations, have a state that covers this state, and have used a subset of the unknown
 * operations (an unused one may still take effect, but need not). Proof: `Oracle.test.ts`.
 */
import type { Operation } from "./History.ts"
import type { Model } from "./Model.ts"
import type { PlantedRule } from "./PlantedRule.ts"

export interface Configuration<State, Input, Output> {
  readonly state: State
  /** A bit set of the open operations that have taken effect, by slot. */
  readonly done: bigint
  /** A bit set of the unknown operations that have taken effect, by number. */
  readonly used: bigint
  readonly order: Order<Input, Output> | undefined
}

/** An order of operations, as a linked list that starts with the last operation. */
export interface Order<Input, Output> {
  readonly last: Operation<Input, Output>
  readonly before: Order<Input, Output> | undefined
}

/** Mutable: counts the model steps and comparisons of configurations in a whole check. */
export interface Work {
  count: number
}

/** Mutable: a set of configurations in which none subsumes another. */
export class Configurations<State, Input, Output> {
  private readonly model: Model<State, Input, Output>
  private readonly planted: PlantedRule | undefined
  private readonly groups = new Map<string, Array<Configuration<State, Input, Output>>>()
  private readonly work: Work

  constructor(model: Model<State, Input, Output>, work: Work, planted: PlantedRule | undefined) {
    this.model = model
    this.work = work
    this.planted = planted
  }

  get isEmpty(): boolean {
    return this.groups.size === 0
  }

  *[Symbol.iterator](): Generator<Configuration<State, Input, Output>> {
    for (const group of this.groups.values()) yield* group
  }

  /** Adds a configuration. Returns false if an existing one subsumes it. */
  add(candidate: Configuration<State, Input, Output>): boolean {
    const key = this.groupOf(candidate)
    const group = this.groups.get(key)
    if (group === undefined) {
      this.groups.set(key, [candidate])
      return true
    }
    this.work.count += group.length
    if (group.some((existing) => this.allows(existing, candidate))) return false
    const remaining = group.filter((existing) => !this.allows(candidate, existing))
    remaining.push(candidate)
    this.groups.set(key, remaining)
    return true
  }

  private groupOf({ done, state }: Configuration<State, Input, Output>): string {
    if (this.planted === "memory without the state") return String(done)
    const key = this.model.keyOf(state)
    return this.planted === "memory without the open operations" ? key : `${done} ${key}`
  }

  private allows(
    a: Configuration<State, Input, Output>,
    b: Configuration<State, Input, Output>
  ): boolean {
    const [better, worse] = this.planted === "worse state preferred" ? [b, a] : [a, b]
    if (this.model.covers?.(better.state, worse.state) === false) return false
    if (this.planted === "memory without the unknown operations") return true
    const both = a.used & b.used
    return both === (this.planted === "more unknown operations preferred" ? b.used : a.used)
  }
}
