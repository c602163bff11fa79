/** A minimal state machine: a request adds to a counter and returns the sum. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Replica } from "../../src/services/store/Replica.ts"
import { StateMachine } from "../../src/services/store/StateMachine.ts"

const key = Buffer.from("count")
export const countIn = (value: Uint8Array | undefined): number =>
  value === undefined ? 0 : Number(Buffer.from(value).toString())

export const layer = Layer.succeed(StateMachine, {
  apply: (request, store) => {
    const sum = Buffer.from(`${countIn(store.get(key)?.value) + countIn(request)}`)
    store.put(key, sum)
    return sum
  },
  read: (_query, store) => Buffer.from(`${countIn(store.get(key)?.value)}`)
})

export const add = (count: number) =>
  Effect.flatMap(Replica, (replica) =>
    Effect.map(replica.propose(Buffer.from(`${count}`)), countIn)
  )

export const sum = Effect.flatMap(Replica, (replica) =>
  Effect.map(replica.read(new Uint8Array()), countIn)
)
