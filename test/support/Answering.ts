/** A client of the procedures whose answers a test chooses, by the tag of the request. */
import * as Effect from "effect/Effect"
import type { PayloadOf } from "../../src/domain/server/api/Operations.ts"
import type * as Calls from "../../src/layers/client/Calls.ts"
import type { Client } from "../../src/layers/procedures/ProcedureClient.ts"

type Answer = Effect.Effect<unknown, unknown>

export type Answers = { readonly [T in Calls.Tag]?: Answer | ((payload: PayloadOf<T>) => Answer) }

/** Any other request goes to `client`, or dies if that has no `call`. */
export function answering(answers: Answers, client: object = {}): Client {
  const { call: other = (tag) => Effect.die(`the test has no answer to ${tag}`) } = client as {
    readonly call?: (tag: Calls.Tag, payload: unknown) => Answer
  }
  const call = (tag: Calls.Tag, payload: never) => {
    const answer = answers[tag] ?? other(tag, payload)
    return Effect.isEffect(answer) ? answer : answer(payload)
  }
  return { ...client, call } as unknown as Client
}
