/** A program tells an outage from bad input by the `cause` of `ImportStopped`. */
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { Failure, importKeys, KvStore, runProcedure } from "../../../src/client.ts"
import { AccessDenied } from "../../../src/domain/membership/grants/Errors.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import { quietNode } from "../../support/QuietNode.ts"

const stopOf = Effect.fnUntraced(function* (text: string) {
  const from = Stream.make(Buffer.from(text))
  const error = yield* Effect.flip(runProcedure(importKeys({ from, format: "jsonl" })))
  assert(error._tag === "ImportStopped")
  return error
})

it.effect(
  "the `Failure` predicates never match an import's ImportStopped error, but on its `cause` they distinguish an outage from invalid input",
  () =>
    Effect.gen(function* () {
      const bad = yield* stopOf("not JSON\n")
      const outage = yield* Effect.updateService(
        stopOf('{"key":"a","value":"1"}\n'),
        KvStore,
        (store) => ({
          ...store,
          txn: () => Effect.fail(new NotLeader({ leader: undefined }))
        })
      )
      for (const matches of Object.values(Failure)) {
        expect([matches(bad), matches(outage)]).toEqual([false, false])
      }
      expect([bad.cause, outage.cause].map(Failure.mayRepeatIdempotent)).toEqual([false, true])
    }).pipe(Effect.provide(quietNode()))
)

it.effect("a denied import advises a change of the input or the rights before another try", () =>
  Effect.gen(function* () {
    const denial = new AccessDenied({ reason: "prefix", name: "billing", missing: "billing/" })
    const { message } = yield* Effect.updateService(
      stopOf('{"key":"a","value":"1"}\n'),
      KvStore,
      (store) => ({ ...store, txn: () => Effect.fail(denial) as never })
    )
    expect(message).toContain(denial.message)
    expect(message).toMatch(/denied again until you change the input or the client's rights/)
  }).pipe(Effect.provide(quietNode()))
)
