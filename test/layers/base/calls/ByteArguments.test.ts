/** A program without types stores what it was given, or is told that it cannot be stored. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import type * as Scope from "effect/Scope"
import { KvStore, MemoryDisk, NodeName, Sealog } from "../../../../src/index.ts"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text as bytes } from "../../../support/NodeCalls.ts"
import { servedNode } from "../../../support/ServedNode.ts"

/** What only JavaScript can give. */
const untyped = (given: unknown) => given as Uint8Array

const describeStore = (name: string, layer: Layer.Layer<KvStore, unknown, Scope.Scope>) =>
  describe(`the KvStore of ${name}, called from untyped JavaScript,`, () => {
    it.live("accepts strings as keys and values, and encodes them as UTF-8", () =>
      Effect.gen(function* () {
        const store = yield* KvStore
        const [key, value] = [untyped("color/größe"), untyped("blau")]
        yield* store.put(key, value)
        const found = yield* store.get(bytes("color/größe"))
        expect(`${found && Buffer.from(found.value)}`).toBe("blau")
        const span = { _tag: "Prefix", prefix: untyped("color/") } as const
        expect((yield* store.range({ span, limit: 10 })).entries).toHaveLength(1)
        const done = untyped("done")
        const answer = yield* store.txn({
          compares: [{ _tag: "Value", key, operator: "equal", value }],
          onSuccess: [{ _tag: "Put", key: done, value }],
          onFailure: []
        })
        expect(answer.succeeded).toBe(true)
        expect(yield* store.delete(done)).toMatchObject({ deleted: true })
      }).pipe(Effect.provide(layer))
    )

    it.live(
      "refuses a key or value that is neither a Uint8Array nor a string, and keeps working",
      () =>
        Effect.gen(function* () {
          const store = yield* KvStore
          const key = bytes("k")
          const others = [
            42,
            undefined,
            null,
            {},
            ["a"],
            new Uint8Array(3).buffer,
            new Float64Array(1)
          ]
          for (const given of others.map(untyped)) {
            const refusal = String(yield* Effect.exit(store.put(key, given)))
            expect(refusal).toMatch(
              /a value must be a Uint8Array or a string, not \w+; nothing was/
            )
            expect(String(yield* Effect.exit(store.get(given)))).toMatch(
              /a key must be a Uint8Array/
            )
          }
          expect(yield* store.get(key)).toBeUndefined()
          yield* store.put(key, key)
        }).pipe(Effect.provide(layer))
    )
  })

describeStore(
  "an embedded node",
  Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") }).pipe(
    Layer.provide(kek()),
    Layer.provide(Layer.succeed(References.MinimumLogLevel, "None"))
  )
)
describeStore(
  "a client",
  Layer.unwrap(
    Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
  )
)
