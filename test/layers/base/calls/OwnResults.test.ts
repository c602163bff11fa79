/** The class of the bytes that a node returns to its program. `GoodGuest.test.ts` checks who owns them. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import { KvStore, Replica, type Revision } from "../../../../src/index.ts"
import * as OwnResults from "../../../../src/layers/base/calls/OwnResults.ts"

const revision = 1 as Revision
const stored = (value: Uint8Array) => ({ value, revision, createRevision: revision })
const txnOf = (value: Uint8Array) =>
  ({ revision, succeeded: true, results: [{ _tag: "Found", found: stored(value) }] }) as const

const classesOf = (result: unknown): Array<string> => {
  if (result instanceof Uint8Array) return [result.constructor.name]
  return typeof result === "object" ? Object.values(result!).flatMap(classesOf) : []
}

it.effect.each([1, 100, 70_000])(
  "a node returns a Buffer even if %i bytes arrive from another member as a plain Uint8Array",
  (size) => {
    const bytes = new Uint8Array(size)
    const answer = (result: unknown) => () => Effect.succeed(result as never)
    // A result that fills its buffer is not copied.
    const whole = new Uint8Array(KvResult.bytesOf({ _tag: "TxnDone", ...txnOf(bytes) }))
    const follower = Layer.merge(
      Layer.mock(KvStore, {
        get: answer(stored(bytes)),
        range: answer({
          revision,
          entries: [{ key: bytes, ...stored(bytes) }],
          continuation: bytes
        }),
        txn: answer(txnOf(whole.subarray(0, size))),
        txnExpiring: answer(txnOf(bytes))
      }),
      Layer.mock(Replica, { propose: answer(bytes) })
    )
    return Effect.gen(function* () {
      const store = yield* KvStore
      const txn = { compares: [], onSuccess: [], onFailure: [] }
      const results = yield* Effect.all([
        store.get(bytes),
        store.range({ span: { _tag: "Prefix", prefix: bytes }, limit: 1 }),
        store.txn(txn),
        store.txnExpiring!(txn),
        (yield* Replica).propose(bytes)
      ])
      expect(classesOf(results)).toEqual(Array(7).fill("Buffer"))
    }).pipe(Effect.provide(OwnResults.ofNode(follower)))
  }
)
