/**
 * Compares the checker with the brute-force oracle on small histories, and verifies the orders that it finds
 * for long ones. Also shows that these tests, with the examples, detect each planted rule.
 */
import { describe, expect, it } from "vitest"
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"
import * as AllOrders from "./AllOrders.ts"
import * as AppendModel from "./AppendModel.ts"
import * as Checker from "./Checker.ts"
import { examples } from "./Examples.ts"
import type { Operation } from "./History.ts"
import * as KvModel from "./KvModel.ts"
import type { Model } from "./Model.ts"
import { type PlantedRule, plantedRules } from "./PlantedRule.ts"
import * as RandomHistory from "./RandomHistory.ts"
import * as RandomObjects from "./RandomObjects.ts"
import * as RegisterModel from "./RegisterModel.ts"

interface Subject<State, Input, Output> {
  readonly model: Model<State, Input, Output>
  readonly object: RandomHistory.RandomObject<Input, Output>
  readonly keyOf: ((input: Input) => string) | undefined
  readonly likenessIn?: (
    operations: ReadonlyArray<Operation<Input, Output>>
  ) => (operation: Operation<Input, Output>) => string
}

/** Hides the model's type parameters, so that one list can hold all subjects. */
const subject =
  <State, Input, Output>({ keyOf, likenessIn, model, object }: Subject<State, Input, Output>) =>
  (shape: RandomHistory.Shape, numbers: SeededNumbers) => {
    const operations = RandomHistory.history(object, shape, numbers)
    const keyOptions = {
      ...(keyOf && { keyOf }),
      ...(likenessIn && { likenessOf: likenessIn(operations) })
    }
    const check = (planted?: PlantedRule) =>
      Checker.check({ model, operations, planted, ...keyOptions })
    const operationsByKey = [...Map.groupBy(operations, ({ input }) => keyOf?.(input) ?? "")]
    return {
      operations,
      check,
      expected: () =>
        operationsByKey.every(([, keyOperations]) =>
          AllOrders.isLinearizable(model, keyOperations)
        ),
      /** Returns whether each key's order is valid and contains all of its completed operations. */
      isProven: (orders: ReadonlyMap<string, ReadonlyArray<Operation<Input, Output>>>) =>
        operationsByKey.every(([key, keyOperations]) => {
          const order = orders.get(key) ?? []
          const completed = keyOperations.filter(({ returned }) => returned !== undefined)
          const isWhole = completed.every((operation) => order.includes(operation))
          return isWhole && AllOrders.isExplained(model, order)
        })
    }
  }

const subjects = [
  ["a register", subject({ ...RegisterModel, object: RandomObjects.register, keyOf: undefined })],
  ["one appendable string", subject({ ...AppendModel, object: RandomObjects.texts(["k"]) })],
  ["two appendable strings", subject({ ...AppendModel, object: RandomObjects.texts(["k", "l"]) })],
  ["one key of the store", subject({ ...KvModel, object: RandomObjects.kv(["k"]) })],
  ["two keys of the store", subject({ ...KvModel, object: RandomObjects.kv(["k", "l"]) })]
] as const

/** At most six operations, so at most 720 orders for each subset of the unknown ones. */
const smallShape = (numbers: SeededNumbers): RandomHistory.Shape => ({
  operations: 2 + numbers.below(5),
  clients: 1 + numbers.below(4),
  lies: [0, 0.15, 0.4][numbers.below(3)]!,
  losses: [0, 0.3, 0.6][numbers.below(3)]!
})

const histories = 600

describe("the linearizability checker agrees with a brute-force search of all orders", () => {
  it.each(subjects)("on short random histories of operations on %s", (_name, make) => {
    const counts = { Linearizable: 0, Violation: 0, Undecided: 0 }
    for (let seed = 1; seed <= histories; seed++) {
      const numbers = seededNumbers(seed)
      const sample = make(smallShape(numbers), numbers)
      const verdict = sample.check()
      counts[verdict._tag] += 1
      const text = `seed ${seed}: ${JSON.stringify(sample.operations)}`
      expect(verdict._tag, text).toBe(sample.expected() ? "Linearizable" : "Violation")
      if (verdict._tag === "Linearizable") {
        expect(sample.isProven(verdict.orders as never), text).toBe(true)
      }
    }
    // Both verdicts must be common, or the agreement would prove nothing.
    expect(counts.Linearizable).toBeGreaterThan(histories / 5)
    expect(counts.Violation).toBeGreaterThan(histories / 20)
    expect(counts.Undecided).toBe(0)
  })
})

describe("the linearizability checker accepts a long, correct history", () => {
  it.each(subjects)("of operations on %s, and returns a valid order as proof", (_name, make) => {
    for (let seed = 1; seed <= 5; seed++) {
      const shape = { operations: 300, clients: 6, lies: 0, losses: 0.08 }
      const sample = make(shape, seededNumbers(seed))
      const verdict = sample.check()
      expect(verdict._tag).toBe("Linearizable")
      if (verdict._tag === "Linearizable") {
        expect(sample.isProven(verdict.orders as never)).toBe(true)
      }
    }
  })
})

describe("the linearizability checker", () => {
  it("accepts a correct history with about 100 writes of unknown outcome on one key, within its limit on search steps", () => {
    let inputCount = 0
    const [object, { model, keyOf }] = [RandomObjects.kv(["k"]), KvModel]
    const unique: typeof object = {
      ...object,
      input: (numbers) => {
        const input = object.input(numbers)
        inputCount += 1
        return input._tag === "Put" ? { ...input, value: String(inputCount) } : input
      }
    }
    const shape = { operations: 2_000, clients: 8, lies: 0, losses: 0.1 }
    const operations = RandomHistory.history(unique, shape, seededNumbers(1))
    const unknownOperations = operations.filter((operation) => operation.returned === undefined)
    expect(unknownOperations.filter(({ input }) => input._tag !== "Get").length).toBeGreaterThan(90)
    const likenessOf = KvModel.likenessIn(operations)
    expect(Checker.check({ model, operations, keyOf, likenessOf })._tag).toBe("Linearizable")
  })
})

describe("a planted bug in the linearizability checker", () => {
  it.each(plantedRules)("causes a wrong verdict on some test history: %s", (planted) => {
    let disagreements = examples.filter(
      ({ check, isLinearizable }) => (check(planted) === "Linearizable") !== isLinearizable
    ).length
    for (const [, make] of subjects) {
      for (let seed = 1; seed <= histories && disagreements === 0; seed++) {
        const numbers = seededNumbers(seed)
        const sample = make(smallShape(numbers), numbers)
        const isLinearizable = sample.check(planted)._tag === "Linearizable"
        if (isLinearizable !== sample.expected()) disagreements += 1
      }
    }
    expect(disagreements).toBeGreaterThan(0)
  })
})
