/**
 * The returns of a history, each with the operations that were open at that time. The search advances from
 * one return to the next.
 *
 * An operation that returns occupies a reusable slot while it is open. An operation of unknown outcome has a
 * permanent number. Slots and numbers are both represented as bits.
 */
import type { Event, Operation } from "./History.ts"

/** An operation that has been called and will return later. */
export interface OpenOperation<Input, Output> {
  readonly operation: Operation<Input, Output>
  readonly bit: bigint
}

export interface UnknownOperation<Input, Output> extends OpenOperation<Input, Output> {
  /** The bit of the previous unknown operation with the same likeness, or 0 if there is none. */
  readonly twin: bigint
}

export interface Return<Input, Output> {
  /** The bit of the returning operation. */
  readonly bit: bigint
  readonly open: ReadonlyArray<OpenOperation<Input, Output>>
  readonly unknown: ReadonlyArray<UnknownOperation<Input, Output>>
}

/** Lists the returns among `events`. Unknown operations with the same likeness are interchangeable. */
export function of<Input, Output>(
  events: ReadonlyArray<Event<Input, Output>>,
  likenessOf: (operation: Operation<Input, Output>) => string
): ReadonlyArray<Return<Input, Output>> {
  const returning = new Set(
    events.flatMap(({ _tag, operation }) => (_tag === "Return" ? [operation] : []))
  )
  const returns: Array<Return<Input, Output>> = []
  const twins = new Map<string, bigint>()
  const slots: Array<Operation<Input, Output> | undefined> = []
  let open: ReadonlyArray<OpenOperation<Input, Output>> = []
  let unknown: ReadonlyArray<UnknownOperation<Input, Output>> = []
  for (const { _tag, operation } of events) {
    if (_tag === "Return") {
      const slot = slots.indexOf(operation)
      returns.push({ bit: 1n << BigInt(slot), open, unknown })
      slots[slot] = undefined
      open = open.filter((other) => other.operation !== operation)
    } else if (returning.has(operation)) {
      const free = slots.indexOf(undefined)
      const slot = free === -1 ? slots.length : free
      slots[slot] = operation
      open = [...open, { operation, bit: 1n << BigInt(slot) }]
    } else {
      const likeness = likenessOf(operation)
      const bit = 1n << BigInt(unknown.length)
      unknown = [...unknown, { operation, bit, twin: twins.get(likeness) ?? 0n }]
      twins.set(likeness, bit)
    }
  }
  return returns
}
