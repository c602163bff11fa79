/**
 * Decides whether a history is linearizable, by Wing and Gong's search with Lowe's improvements: it searches
 * configurations instead of orders, memoizes them, and orders an operation only when a return requires it.
 *
 * The search walks through the calls and returns in time order. It decides nothing between two returns, since
 * an open operation may take effect now or later. At a return, the returning operation must have taken
 * effect. So each configuration is extended with open operations until it has, and is dropped if it cannot.
 * The first return that leaves no configuration ends the shortest prefix that is not linearizable. An
 * operation of unknown outcome has no return, so it may take effect at any time or never.
 *
 * The checker never guesses: when it reaches its work limit, the verdict is `Undecided`.
 * Proof: `Checker.test.ts`, `Oracle.test.ts` (against all orders), `HistoryFiles.test.ts`.
 *
 * Source: J. M. Wing and C. Gong, "Testing and Verifying Concurrent Objects", 1993; G. Lowe, "Testing
 * for Linearizability", 2017.
 */
import { type Configuration, Configurations, type Order, type Work } from "./Configurations.ts"
import { eventsOf, type Operation } from "./History.ts"
import { impossible, type Model, unknownOutcome } from "./Model.ts"
import type { PlantedRule } from "./PlantedRule.ts"
import type { Return } from "./Returns.ts"
import * as Returns from "./Returns.ts"

/** Counts model steps and comparisons of configurations. Allows a few seconds and a few hundred MB. */
export const workMaxDefault = 20_000_000

export interface Options<State, Input, Output> {
  readonly model: Model<State, Input, Output>
  readonly operations: ReadonlyArray<Operation<Input, Output>>
  /** Returns an operation's key. Each key is checked as a separate object. Default: a single object. */
  readonly keyOf?: (input: Input) => string
  /**
   * Operations of unknown outcome with the same key and likeness are interchangeable: no output reveals
   * which of them took effect. By default, operations are alike if they have the same input.
   */
  readonly likenessOf?: (operation: Operation<Input, Output>) => string
  /** The work limit for all keys together. */
  readonly workMax?: number
  readonly planted?: PlantedRule | undefined
}

export type Verdict<State, Input, Output> =
  | {
      readonly _tag: "Linearizable"
      /** A valid order for each key. It omits unknown operations that need not take effect. */
      readonly orders: ReadonlyMap<string, ReadonlyArray<Operation<Input, Output>>>
      readonly work: number
    }
  | { readonly _tag: "Violation"; readonly violation: Violation<State, Input, Output> }
  | { readonly _tag: "Undecided"; readonly work: number }

/** Why no order exists. If several keys fail, this describes the key that fails earliest. */
export interface Violation<State, Input, Output> {
  readonly key: string
  /** The operation whose return ends the shortest prefix that is not linearizable. */
  readonly stuck: Operation<Input, Output>
  /** The other operations that were open when `stuck` returned. No order of them makes `stuck` valid. */
  readonly open: ReadonlyArray<Operation<Input, Output>>
  /** The possible states at the time when `stuck` had to take effect. */
  readonly states: ReadonlyArray<State>
  /** One valid order of the prefix without `stuck`. */
  readonly order: ReadonlyArray<Operation<Input, Output>>
}

export function check<State, Input, Output>({
  keyOf = () => "",
  model,
  likenessOf = ({ input }) => model.describeInput(input),
  operations,
  planted,
  workMax = workMaxDefault
}: Options<State, Input, Output>): Verdict<State, Input, Output> {
  const orders = new Map<string, ReadonlyArray<Operation<Input, Output>>>()
  let shortest: Violation<State, Input, Output> | undefined
  let isUndecided = false
  const work: Work = { count: 0 }
  for (const [key, keyOperations] of Map.groupBy(operations, ({ input }) => keyOf(input))) {
    const answer = new Search({ model, likenessOf, work, planted }, keyOperations).run(workMax)
    if (answer._tag === "TooMuchWork") isUndecided = true
    else if (answer._tag === "Order") orders.set(key, answer.order)
    else if (shortest === undefined || endOf(answer.violation) < endOf(shortest)) {
      shortest = { key, ...answer.violation }
    }
  }
  if (shortest !== undefined) return { _tag: "Violation", violation: shortest }
  if (isUndecided) return { _tag: "Undecided", work: work.count }
  return { _tag: "Linearizable", orders, work: work.count }
}

const endOf = ({ stuck }: { readonly stuck: Operation<unknown, unknown> }): number =>
  stuck.returned?.at ?? Infinity

/** What the searches of all keys share. */
interface SearchContext<State, Input, Output>
  extends Required<Pick<Options<State, Input, Output>, "model" | "likenessOf">> {
  readonly work: Work
  readonly planted: PlantedRule | undefined
}

type Answer<State, Input, Output> =
  | { readonly _tag: "Order"; readonly order: ReadonlyArray<Operation<Input, Output>> }
  | { readonly _tag: "Stuck"; readonly violation: Omit<Violation<State, Input, Output>, "key"> }
  | { readonly _tag: "TooMuchWork" }

/**
 * Mutable: the search for one key. It is depth-first from return to return, because a linearizable history
 * usually has many valid orders. At a single return it is breadth-first, so that it tries the configurations
 * with fewer operations first.
 */
class Search<State, Input, Output> {
  private readonly model: Model<State, Input, Output>
  private readonly work: Work
  private readonly planted: PlantedRule | undefined
  private readonly returns: ReadonlyArray<Return<Input, Output>>
  /** The configurations visited at each return. */
  private readonly visited: Array<Configurations<State, Input, Output>> = []
  /** The visited configurations that have not been extended yet. */
  private readonly waiting: ReadonlyArray<Array<Configuration<State, Input, Output>>>
  private deepest = 0
  /** A configuration that has passed the last return. */
  private solution: Configuration<State, Input, Output> | undefined

  constructor(
    { likenessOf, model, planted, work }: SearchContext<State, Input, Output>,
    operations: ReadonlyArray<Operation<Input, Output>>
  ) {
    this.model = model
    this.work = work
    this.planted = planted
    this.returns = Returns.of(eventsOf(operations, planted), likenessOf)
    this.waiting = this.returns.map(() => [])
  }

  run(workMax: number): Answer<State, Input, Output> {
    this.enter(0, { state: this.model.initial, done: 0n, used: 0n, order: undefined })
    while (this.solution === undefined) {
      const next = this.waiting[this.deepest]!.shift()
      if (next !== undefined) this.extend(this.deepest, next)
      else if (this.deepest > 0) this.deepest -= 1
      else return { _tag: "Stuck", violation: this.violation() }
      if (this.work.count > workMax) return { _tag: "TooMuchWork" }
    }
    return { _tag: "Order", order: toArray(this.solution.order) }
  }

  /** Advances past each return whose operation has taken effect, and queues the configuration at the next. */
  private enter(from: number, initial: Configuration<State, Input, Output>): void {
    let configuration = initial
    for (let at = from; ; at++) {
      const awaited = this.returns[at]
      if (awaited === undefined) {
        this.solution = configuration
        return
      }
      configuration = this.settle(awaited, configuration)
      const { done } = configuration
      if ((done & awaited.bit) === 0n) return this.wait(at, configuration)
      configuration = { ...configuration, done: done & ~awaited.bit }
    }
  }

  private wait(at: number, configuration: Configuration<State, Input, Output>): void {
    this.visited[at] ??= new Configurations(this.model, this.work, this.planted)
    if (!this.visited[at].add(configuration)) return
    this.waiting[at]!.push(configuration)
    this.deepest = Math.max(this.deepest, at)
  }

  /**
   * Linearizes at once every open read that is valid in this state, since postponing it allows no new orders.
   * This does not hold for a write that changes nothing now: it may be needed later.
   */
  private settle(
    { open }: Return<Input, Output>,
    configuration: Configuration<State, Input, Output>
  ): Configuration<State, Input, Output> {
    const { state } = configuration
    let { done, order } = configuration
    for (const { bit, operation } of open) {
      if ((done & bit) !== 0n || !this.isRead(operation)) continue
      if (this.step(state, operation) !== state) continue
      done |= bit
      order = { last: operation, before: order }
    }
    return done === configuration.done ? configuration : { ...configuration, done, order }
  }

  private isRead({ input, returned }: Operation<Input, Output>): boolean {
    if (this.planted === "writes settled like reads") return true
    return returned !== undefined && this.model.isRead(input, returned.output)
  }

  /** Tries each operation that can take effect next, starting with the one that is returning. */
  private extend(at: number, configuration: Configuration<State, Input, Output>): void {
    const { bit: awaited, open, unknown } = this.returns[at]!
    const { done, order, state, used } = configuration
    const isAwaited = ({ bit }: { readonly bit: bigint }) => Number(bit === awaited)
    const ready = open.filter(({ bit }) => (done & bit) === 0n)
    for (const { bit, operation } of ready.sort((a, b) => isAwaited(b) - isAwaited(a))) {
      if (this.overwritesUnknown(order, operation)) continue
      const nextState = this.step(state, operation)
      if (nextState === impossible) continue
      const next = { last: operation, before: order }
      this.enter(at, { state: nextState, done: done | bit, used, order: next })
    }
    for (const { bit, operation, twin } of unknown) {
      // Of two interchangeable operations, use the earlier first: it can always stand in for the later.
      if ((used & bit) !== 0n || (used & twin) !== twin) continue
      if (twin !== 0n && this.planted === "the same unknown input once only") continue
      if (this.overwritesUnknown(order, operation)) continue
      const nextState = this.step(state, operation)
      // An unknown operation that changes nothing might as well never take effect.
      if (nextState === impossible || nextState === state) continue
      const next = { last: operation, before: order }
      this.enter(at, { state: nextState, done, used: used | bit, order: next })
    }
  }

  /** Returns whether this overwrites an unknown operation just before it, which could then be left out. */
  private overwritesUnknown(
    order: Order<Input, Output> | undefined,
    { input, returned }: Operation<Input, Output>
  ): boolean {
    if (order === undefined || order.last.returned !== undefined) return false
    if (this.planted === "everything overwrites") return true
    return this.model.isOverwrite(input, returned === undefined ? unknownOutcome : returned.output)
  }

  private step(state: State, { input, returned }: Operation<Input, Output>) {
    this.work.count += 1
    return this.model.step(state, input, returned === undefined ? unknownOutcome : returned.output)
  }

  /** Describes the furthest return that the search reached, which no configuration could pass. */
  private violation(): Omit<Violation<State, Input, Output>, "key"> {
    const furthest = this.visited.length - 1
    const { bit, open, unknown } = this.returns[furthest]!
    const states = new Map<string, State>()
    let longest: ReadonlyArray<Operation<Input, Output>> = []
    for (const { order, state } of this.visited[furthest]!) {
      states.set(this.model.describeState(state), state)
      const operations = toArray(order)
      if (operations.length > longest.length) longest = operations
    }
    const others = open.filter((other) => other.bit !== bit)
    return {
      stuck: open.find((other) => other.bit === bit)!.operation,
      open: [...others, ...unknown].map(({ operation }) => operation),
      states: [...states.values()],
      order: longest
    }
  }
}

function toArray<Input, Output>(
  order: Order<Input, Output> | undefined
): ReadonlyArray<Operation<Input, Output>> {
  const operations: Array<Operation<Input, Output>> = []
  for (let step = order; step !== undefined; step = step.before) operations.push(step.last)
  return operations.reverse()
}
