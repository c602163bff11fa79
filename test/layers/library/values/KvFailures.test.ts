/** The schemas of failures cover what the store can fail with, and carry those failures through JSON. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import {
  Failure,
  KeyContended,
  KeyEmpty,
  Kv,
  KvReadFailure,
  type KvStore,
  type KvValues,
  KvWriteFailure,
  type LockFailure,
  type LockLost,
  NotLeader,
  ProposalTimedOut
} from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"

type FailureOf<Method extends "delete" | "get" | "put" | "range" | "txn"> = Effect.Error<
  ReturnType<KvStore["Service"][Method]>
>

const throughJson = (failure: typeof KvWriteFailure.Type) => {
  const json = Schema.fromJsonString(Schema.toCodecJson(KvWriteFailure))
  return Schema.decodeSync(json)(Schema.encodeSync(json)(failure))
}

describe("the exported error schemas, such as KvWriteFailure,", () => {
  it("include every error type that reads, writes and locks can fail with", () => {
    type Uncovered =
      | Exclude<LockFailure | LockLost, typeof LockFailure.Type>
      | Exclude<FailureOf<"get" | "range">, typeof KvReadFailure.Type>
      | Exclude<
          FailureOf<"delete" | "put" | "txn"> | KvValues.ModifyFailure,
          typeof KvWriteFailure.Type | Schema.SchemaError
        >
    const uncovered: [Uncovered] extends [never] ? "none" : Uncovered["_tag"] = "none"
    expect(uncovered).toBe("none")
    expect(Schema.is(KvReadFailure)(new NotLeader({ leader: undefined }))).toBe(true)
    expect(Schema.is(KvReadFailure)(new KeyContended({ attemptCount: 1 }))).toBe(false)
  })

  it.effect(
    "preserve an error's class, and whether its write may have been applied, through a JSON round trip",
    () =>
      Effect.gen(function* () {
        const refusal = yield* Effect.flip(
          Effect.catchTag(Kv.put("", "a"), "SchemaError", Effect.die)
        )
        expect(throughJson(refusal)).toBeInstanceOf(KeyEmpty)
        expect(Failure.isOpen(throughJson(refusal))).toBe(false)
        expect(Failure.isOpen(throughJson(new ProposalTimedOut({ timeoutMillis: 1 })))).toBe(true)
      }).pipe(Effect.provide(quietNode()))
  )
})
