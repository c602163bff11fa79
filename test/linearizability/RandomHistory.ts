/**
 * Generates from a seed the history of concurrent clients of an object that runs one operation at a time.
 *
 * By default the history is linearizable. `lies` replaces some outputs with random ones, which usually breaks
 * that. `losses` drops some responses; such an operation takes effect later or never. One history in three
 * has a coarse clock, so that many events share a time.
 */
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import type { Operation, Returned } from "./History.ts"

/** An implementation of the object that is independent of the model under test. */
export interface RandomObject<Input, Output> {
  readonly input: (numbers: SeededNumbers) => Input
  /** Creates an object, as a function that applies an input and returns the output. */
  readonly make: () => (input: Input) => Output
  /** Returns a random output of the right type for this input. */
  readonly lie: (numbers: SeededNumbers, input: Input) => Output
}

export interface Shape {
  readonly operations: number
  readonly clients: number
  /** The fraction of outputs that are random, from 0 to 1. */
  readonly lies: number
  readonly losses: number
}

interface PendingCall<Input, Output> {
  readonly index: number
  readonly input: Input
  /** The response is lost, so the client does not wait for it. */
  readonly isLost: boolean
  output: Output | undefined
}

export function history<Input, Output>(
  object: RandomObject<Input, Output>,
  { clients, lies, losses, operations: count }: Shape,
  numbers: SeededNumbers
): ReadonlyArray<Operation<Input, Output>> {
  const apply = object.make()
  const operations: Array<Operation<Input, Output> & { returned: Returned<Output> | undefined }> =
    []
  const pendingCalls = new Map<number, PendingCall<Input, Output>>()
  const lostCalls = new Set<PendingCall<Input, Output>>()
  const isCoarse = numbers.below(3) === 0
  let step = 0
  const now = () => (isCoarse ? Math.floor(step / 4) : step)

  const invoke = (client: number) => {
    const input = object.input(numbers)
    const isLost = numbers.next() < losses
    const call = { index: operations.length, input, isLost, output: undefined }
    operations.push({ client, input, invokedAt: now(), returned: undefined })
    if (isLost) lostCalls.add(call)
    else pendingCalls.set(client, call)
  }
  const advance = (client: number, call: PendingCall<Input, Output>) => {
    if (call.output === undefined) {
      call.output = apply(call.input)
      return
    }
    const output = numbers.next() < lies ? object.lie(numbers, call.input) : call.output
    operations[call.index]!.returned = { at: now(), output }
    pendingCalls.delete(client)
  }

  while (operations.length < count || pendingCalls.size > 0) {
    step += 1
    const client = numbers.below(clients)
    const call = pendingCalls.get(client)
    if (call !== undefined) advance(client, call)
    else if (operations.length < count) invoke(client)
    for (const lostCall of lostCalls) {
      if (numbers.below(6) !== 0) continue
      apply(lostCall.input)
      lostCalls.delete(lostCall)
    }
  }
  return operations
}
