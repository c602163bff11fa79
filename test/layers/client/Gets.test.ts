/** Gets in frames: many small values at once, and large values that do not fit into one response. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Limits from "../../../src/domain/Limits.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { servedNode } from "../../support/ServedNode.ts"

const bytes = (text: string) => Buffer.from(text)
const inTurn = { concurrency: "unbounded" } as const

const connected = Effect.gen(function* () {
  const { address } = yield* servedNode
  const scope = yield* Scope.make()
  const client = SealogClient.layer({ endpoints: [address] })
  const store = Context.get(yield* Layer.buildWithScope(client, scope), KvStore)
  return { store, scope }
})

describe("the gets of a client", () => {
  it.live(
    "each return the value of their own key when thousands run concurrently, as linearizable or as stale reads",
    () =>
      Effect.gen(function* () {
        const { store } = yield* connected
        const names = Array.from({ length: 2_500 }, (_, at) => `k${at}`)
        yield* Effect.forEach(names, (name) => store.put(bytes(name), bytes(`v${name}`)), inTurn)
        for (const stale of [false, true]) {
          const requestedNames = [...names, "none"]
          const entries = yield* Effect.forEach(
            requestedNames,
            (name) => store.get(bytes(name), { stale }),
            inTurn
          )
          expect(entries.map((each) => each && Buffer.from(each.value).toString())).toEqual([
            ...names.map((name) => `v${name}`),
            undefined
          ])
        }
      })
  )

  it.live(
    "all return their values, even if those values together do not fit into one response message",
    () =>
      Effect.gen(function* () {
        const { store } = yield* connected
        const names = Array.from({ length: 12 }, (_, at) => `k${at}`)
        const valueOf = (at: number) => Buffer.alloc(Limits.valueBytesMax - at, at)
        yield* Effect.forEach(names, (name, at) => store.put(bytes(name), valueOf(at)), inTurn)
        const entries = yield* Effect.forEach(names, (name) => store.get(bytes(name)), inTurn)
        for (const [at, each] of entries.entries())
          expect(valueOf(at).equals(each!.value)).toBe(true)
      })
  )

  it.live("fail instead of hanging after the client was closed, as puts do", () =>
    Effect.gen(function* () {
      const { scope, store } = yield* connected
      yield* Scope.close(scope, Exit.void)
      const failures = yield* Effect.forEach(
        [store.get(bytes("k")), store.put(bytes("k"), bytes("v"))],
        (call: Effect.Effect<unknown, { readonly _tag: string; readonly message: string }>) =>
          Effect.flip(call)
      )
      for (const { _tag, message } of failures) {
        expect(_tag).toBe("NotLeader")
        expect(message).toContain("this client was closed")
      }
    })
  )
})
