/** Sends puts in frames like the default client, but without a session. They must never be retried. */
import * as Effect from "effect/Effect"
import { RequestDied } from "../../src/domain/api/Errors.ts"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as RpcEndpoints from "../../src/layers/client/Endpoints.ts"
import * as Outbox from "../../src/layers/client/Outbox.ts"
import { WriteCall } from "../../src/layers/client/WriteCall.ts"
import type { WriteFailure } from "../../src/layers/client/Writes.ts"
import * as FramedCalls from "../../src/layers/wire/FramedCalls.ts"

const unanswered = new RequestDied({ endpoint: "the cluster", cause: "it was not answered" })

export const make = Effect.fnUntraced(function* (endpoint: Endpoint) {
  const endpoints = yield* RpcEndpoints.make([endpoint], {})
  const outbox = yield* Outbox.make<WriteFailure, WriteCall<WriteFailure>>({
    way: endpoints,
    deadlineMillis: Number.POSITIVE_INFINITY,
    ask: FramedCalls.writeAll,
    giveUp: (call, failure) => call.end(failure),
    settle: (call, answer) => {
      call.end(answer ?? unanswered)
      return undefined
    }
  })
  return (key: Uint8Array, value: Uint8Array) =>
    outbox.call(
      (answer) => new WriteCall<WriteFailure>({ _tag: "Put", key, value }, undefined, 0, answer)
    )
})
