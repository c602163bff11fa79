/** SPEC §22: a client that cannot read keys gives no later client a right to deleted values. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { AccessAdmin } from "../../../src/services/membership/AccessAdmin.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { elected, inTime } from "../../support/FrontedCluster.ts"
import { enableStorage, text } from "../../support/NodeCalls.ts"

const grant = (name: string, role: "metrics" | "read") =>
  AccessAdmin.use(({ add }) =>
    add({ name, role, prefix: text(""), pin: Buffer.from(name).toString("hex").padStart(64, "0") })
  )

it.effect(
  "the first reader of all keys sees no deleted value, although a `metrics` client came first",
  () =>
    Effect.gen(function* () {
      const { at, leader } = yield* elected()
      const story = Effect.gen(function* () {
        const { changes, keep } = yield* Watch
        yield* Effect.andThen(enableStorage, keep({}))
        const { revision } = yield* Kv.put("token", "secret")
        const past = Stream.runHead(changes({ span: Span.all, from: revision }))
        yield* Effect.andThen(grant("monitor", "metrics"), Kv.delete("token"))
        expect(yield* past).toMatchObject({ _tag: "Some" })
        yield* grant("reader", "read")
        expect(yield* Effect.flip(past)).toMatchObject({ _tag: "Compacted" })
      })
      yield* inTime(at(leader, story))
    })
)
