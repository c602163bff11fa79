/**
 * The gets of a client, all of one frame by one read index.
 *
 * They change nothing, so each is repeated until it is answered or its time is over. Proof:
 * `test/layers/client/Gets.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import * as RunningClock from "../RunningClock.ts"
import * as FramedCalls from "../wire/FramedCalls.ts"
import type { Way } from "./ClientWay.ts"
import type * as Endpoints from "./Endpoints.ts"
import * as Outbox from "./Outbox.ts"

export type GetFailure = KvFrame.CallFailure | Endpoints.CallFailure

interface Get extends Outbox.Outgoing<GetFailure> {
  readonly key: Uint8Array
  readonly startedAt: number
}

export interface Options {
  /** How long one get is repeated; it is tried once at least. */
  readonly deadlineMillis: number
  readonly stale: boolean
}

/** Returns what the state machine has answered. */
export const make = Effect.fnUntraced(function* (way: Way, { deadlineMillis, stale }: Options) {
  const nowMillis = yield* RunningClock.now
  const outbox = yield* Outbox.make<GetFailure, Get>({
    ask: (frame) => {
      const keys = frame.map(({ key }) => key)
      return way.ask("never", (node) =>
        Effect.flatMap(FramedCalls.getAll(node, keys, stale), Outbox.orFailure)
      )
    },
    settle: (get, answer) => {
      // The answers before it had filled the message.
      if (answer === undefined) return 0
      const pauseMillis = Outbox.pauseAfter(get.attemptCount)
      const isInTime = nowMillis() + pauseMillis <= get.startedAt + deadlineMillis
      const isRepeated = !(answer instanceof Uint8Array) && FailureMeaning.passes(answer)
      if (isRepeated && isInTime) return pauseMillis
      get.end(answer)
      return undefined
    }
  })
  return (key: Uint8Array) =>
    outbox.call((end) => ({
      ...{ key, bytes: key.length, isAlone: false, startedAt: nowMillis(), attemptCount: 0 },
      ...{ end, abandon: () => {}, leave: () => {} }
    }))
})
