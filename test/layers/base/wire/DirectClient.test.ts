/** SPEC §22, §26: a connection between members has no direct path. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { KvSpan } from "../../../../src/index.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import { DirectClient } from "../../../../src/layers/base/wire/DirectClient.ts"

it.effect("a member's watch gets the changes that the other member sends through RPC", () =>
  Effect.gen(function* () {
    const sets = [{ revision: 1, changes: [] }]
    const rpc = new DirectClient(() => {}).over({ Watch: () => Stream.make(sets) } as never)
    const watch = Stream.runCollect(rpc.Watch({ span: KvSpan.all }))
    const addressee = { clusterId: "c".repeat(32), memberId: 2 } as never
    expect(yield* Connection.marked(addressee, watch)).toEqual([sets])
  })
)

it.effect("a node of release 1.13.0 is too old, whatever it offers", () =>
  Effect.gen(function* () {
    const response = { answers: [], keepsOrder: true, hasDirectPath: true }
    const direct = new DirectClient(() => expect.unreachable("a direct message was sent"))
    yield* direct.probe({ KvGetAll: () => Effect.succeed(response) } as never)
    expect(direct.release).toBe("tooOld")
  })
)

it.effect("a range uses RPC with a node of release 2.0.0, which would close the connection", () =>
  Effect.gen(function* () {
    const response = { answers: [], protocol: 1 }
    const answer = () => Effect.succeed(response)
    const plain = { KvGetAll: answer, KvRange: answer } as never
    const direct = new DirectClient(() => expect.unreachable("a direct message was sent"))
    yield* direct.probe(plain)
    const query = { span: KvSpan.all, limit: 1, stale: false }
    expect(yield* direct.over(plain).KvRange(query)).toBe(response)
  })
)
