/** SPEC §22: how long a client's watch outlasts the refusals of its only node. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { NotLeader } from "../../../src/domain/engine/Errors.ts"
import { KvSpan, Watch } from "../../../src/index.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as WatchClient from "../../../src/layers/client/WatchClient.ts"
import { inTime } from "../../support/FrontedCluster.ts"

const noLeader = new NotLeader({ leader: undefined })
const hungDisk = new NotLeader({ leader: undefined, isLate: true })

/** Watches for two changes at a node that refuses for 5 s, which is five times the client's deadline. */
const watchThrough = (refusal: NotLeader, refusedFrom: number) => {
  const setsAt = (revision: number) => Stream.make([{ revision, changes: [{}] }])
  const node = {
    Watch: ({ from = 1 }) =>
      Stream.unwrap(
        Effect.clockWith((clock) => {
          if (clock.currentTimeMillisUnsafe() > 5_000) return Effect.succeed(setsAt(from))
          const before = from < refusedFrom ? setsAt(from) : Stream.empty
          return Effect.succeed(Stream.concat(before, Stream.fail(refusal)))
        })
      )
  }
  const transport = { deadlineMillis: 1_000, way: { ask: (_, call) => call(node) } }
  return Watch.use(({ changes }) =>
    changes({ span: KvSpan.prefix("a") }).pipe(
      Stream.map(({ revision }) => revision),
      Stream.take(2),
      Stream.runCollect
    )
  ).pipe(
    Effect.provide(Layer.provide(WatchClient.layer, Layer.succeed(ClientTransport, transport)))
  )
}

it.effect(
  "a running watch waits for as long as the node waits for its disk, and misses nothing",
  () =>
    Effect.map(inTime(watchThrough(hungDisk, 2)), (revisions) => expect(revisions).toEqual([1, 2]))
)

it.effect.each([
  { name: "a running watch at a node without a leader", refusal: noLeader, refusedFrom: 2 },
  { name: "a new watch at a node whose disk hangs", refusal: hungDisk, refusedFrom: 1 }
])("$name fails at the deadline", ({ refusal, refusedFrom }) =>
  Effect.map(inTime(Effect.flip(watchThrough(refusal, refusedFrom))), (failure) =>
    expect(failure._tag).toBe("NotLeader")
  )
)
