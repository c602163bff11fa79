/** SPEC §22, §26: a connection between members has no direct path. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { KvSpan } from "../../../src/index.ts"
import * as Connection from "../../../src/layers/wire/Connection.ts"
import { DirectClient } from "../../../src/layers/wire/DirectClient.ts"

it.effect("a member's watch gets the changes that the other member sends through RPC", () =>
  Effect.gen(function* () {
    const sets = [{ revision: 1, changes: [] }]
    const rpc = new DirectClient(() => {}).over({ Watch: () => Stream.make(sets) } as never)
    const watch = Stream.runCollect(rpc.Watch({ span: KvSpan.all }))
    const addressee = { clusterId: "c".repeat(32), memberId: 2 } as never
    expect(yield* Connection.marked(addressee, watch)).toEqual([sets])
  })
)
