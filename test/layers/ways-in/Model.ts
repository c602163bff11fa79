/**
 * What every way in must answer. The model is a plain map, and shares no code with the store.
 *
 * Keys and values are strings with one character per byte, so they compare as the store orders them.
 */
export type Operator = "equal" | "notEqual" | "less" | "greater"
export type Compare =
  | { readonly _tag: "Exists"; readonly key: string; readonly exists: boolean }
  | {
      readonly _tag: "Revision"
      readonly key: string
      readonly operator: Operator
      readonly revision: number
    }
  | {
      readonly _tag: "Value"
      readonly key: string
      readonly operator: Operator
      readonly value: string
    }
export type Operation =
  | {
      readonly _tag: "Put"
      readonly key: string
      readonly value: string
      readonly isLeased: boolean
      readonly expiresAt?: number
      readonly ttlSeconds?: number
    }
  | { readonly _tag: "Get"; readonly key: string; readonly stale?: boolean }
  | { readonly _tag: "Delete"; readonly key: string }
export interface Txn {
  readonly _tag: "Txn"
  readonly compares: ReadonlyArray<Compare>
  readonly onSuccess: ReadonlyArray<Operation>
  readonly onFailure: ReadonlyArray<Operation>
}
export type Bounds = { readonly prefix?: string; readonly from?: string; readonly until?: string }
export interface Range {
  readonly _tag: "Range"
  readonly bounds: Bounds
  readonly stale?: boolean
  readonly limit: number
  readonly reverse?: boolean
  readonly keysOnly?: boolean
  readonly continuation?: string | undefined
}
/** A `Watch` step reads the first change of its keys from `revision` on. */
export type Step =
  | Operation
  | Txn
  | Range
  | { readonly _tag: "Count"; readonly bounds: Bounds }
  | { readonly _tag: "DeleteRange"; readonly bounds: Bounds }
  /** Appends to a value, or creates it. */
  | { readonly _tag: "Modify"; readonly key: string; readonly value: string }
  | { readonly _tag: "Watch"; readonly key: string; readonly revision: number }
  | { readonly _tag: "Watch"; readonly bounds: Bounds; readonly revision: number }

interface Stored {
  readonly value: string
  readonly revision: number
  readonly createRevision: number
  readonly isLeased?: true | undefined
  readonly expiresAt?: number | undefined
}

export const keyBytesMax = 1_024
export const valueBytesMax = 2 ** 20
export const startMillis = Math.floor(performance.timeOrigin)
export const ttlSecondsMax = 3_653 * 86_400
const pageBytesMax = 4 * 2 ** 20

function refusalOf(step: Step | Compare): string | undefined {
  if (step._tag === "Txn") {
    const { compares, onFailure, onSuccess } = step
    const lists = [compares, onSuccess, onFailure]
    if (lists.some(({ length }) => length > 128)) return "TooManyOperations"
    const isRepeated = [onSuccess, onFailure].some(
      (list) => new Set(list.map(({ key }) => key)).size < list.length
    )
    return lists.flat().map(refusalOf).find(Boolean) ?? (isRepeated ? "KeyRepeated" : undefined)
  }
  if ("bounds" in step) {
    const bounds = Object.values(step.bounds)
    if (step._tag === "DeleteRange" && (bounds.length === 0 || bounds.includes("")))
      return "KeysNotNamed"
    if (bounds.some(({ length }) => length > keyBytesMax)) return "KeyTooLarge"
    if (step._tag !== "Range") return undefined
    return step.limit < 1 || step.limit > 10_000 ? "RangeLimitOutOfRange" : undefined
  }
  if (step._tag === "Put") {
    const { expiresAt = startMillis, ttlSeconds = 1 } = step
    const isFar = Math.abs(expiresAt - startMillis) > 2_000 * ttlSecondsMax
    if (isFar || ttlSeconds < 1 || ttlSeconds > ttlSecondsMax) return "LeaseTimeOutOfRange"
  }
  if (step.key === "") return "KeyEmpty"
  if (step.key.length > keyBytesMax) return "KeyTooLarge"
  return "value" in step && step.value.length > valueBytesMax ? "ValueTooLarge" : undefined
}

const holds = <A>(a: A, operator: Operator, b: A): boolean =>
  ({ equal: a === b, notEqual: a !== b, less: a < b, greater: a > b })[operator]

export const isInside = (key: string, { from = "", prefix = "", until = "" }: Bounds): boolean =>
  key.startsWith(prefix) && key >= from && (until === "" || key < until)

export class Model {
  revision = 0
  readonly values = new Map<string, Stored>()
  readonly leasedKeys = new Set<string>()
  readonly history: Array<{ key: string; revision: number; value?: string }> = []

  /** Applies the step, and returns the answer that it must get. */
  apply(step: Step): object {
    const error = refusalOf(step)
    if (error !== undefined) return { error }
    if (step._tag === "Range") return this.range(step)
    if (step._tag === "Watch") {
      const changes = this.history.filter(
        ({ key, revision }) =>
          revision >= step.revision &&
          ("key" in step ? key === step.key : isInside(key, step.bounds))
      )
      const { revision } = changes[0]!
      return {
        revision,
        changes: changes
          .filter((change) => change.revision === revision)
          .map(({ key, value }) => ({ key, value }))
          .sort((one, other) => (one.key < other.key ? -1 : 1))
      }
    }
    const next = this.revision + 1
    if (step._tag === "Modify") {
      const value = (this.values.get(step.key)?.value ?? "") + step.value
      this.run({ _tag: "Put", key: step.key, value, isLeased: false }, next)
      return { value }
    }
    if ("bounds" in step) {
      const keys = [...this.values.keys()].filter((key) => isInside(key, step.bounds))
      if (step._tag === "Count") return { count: keys.length }
      for (const key of keys) this.run({ _tag: "Delete", key }, next)
      return { revision: this.revision, deletedCount: keys.length }
    }
    if (step._tag === "Get") return this.run(step, next)
    if (step._tag !== "Txn") return { ...this.run(step, next), revision: this.revision }
    const succeeded = step.compares.every((compare) => this.isTrue(compare))
    // The result of a transaction shows neither a lease nor a deadline.
    const results = (succeeded ? step.onSuccess : step.onFailure).map((part) => ({
      ...this.run(part, next),
      isLeased: undefined,
      expiresAt: undefined
    }))
    return { succeeded, results, revision: this.revision }
  }

  private run(operation: Operation, revision: number): object {
    const { key } = operation
    const stored = this.values.get(key)
    if (operation._tag === "Get") return stored ?? {}
    if (operation._tag === "Delete" && stored === undefined) return { deleted: false }
    this.revision = revision
    this.leasedKeys.delete(key)
    if (operation._tag === "Delete") {
      this.history.push({ key, revision })
      return { deleted: this.values.delete(key) }
    }
    const { expiresAt, isLeased, value } = operation
    if (isLeased) this.leasedKeys.add(key)
    this.history.push({ key, revision, value })
    this.values.set(key, {
      value,
      revision,
      createRevision: stored?.createRevision ?? revision,
      expiresAt,
      isLeased: isLeased || undefined
    })
    return {}
  }

  private isTrue(compare: Compare): boolean {
    const stored = this.values.get(compare.key)
    if (compare._tag === "Exists") return compare.exists === (stored !== undefined)
    const { operator } = compare
    if (compare._tag === "Revision") return holds(stored?.revision ?? 0, operator, compare.revision)
    return stored ? holds(stored.value, operator, compare.value) : operator === "notEqual"
  }

  private range({ bounds, continuation, keysOnly, limit, reverse }: Range): object {
    const keys = [...this.values.keys()]
      .filter((key) => isInside(key, bounds))
      .filter((key) => !continuation || (reverse ? key < continuation : key > continuation))
      .sort()
    if (reverse) keys.reverse()
    const entries = keys.slice(0, limit).map((key) => ({ key, ...this.values.get(key)! }))
    const bytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    if (bytes > pageBytesMax) throw new Error("the model does not cut a page by its size")
    return {
      entries: keysOnly ? entries.map((entry) => ({ ...entry, value: "" })) : entries,
      revision: this.revision,
      continuation: keys.length > limit ? keys[limit - 1] : undefined
    }
  }
}
