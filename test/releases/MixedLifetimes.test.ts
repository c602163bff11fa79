/** SPEC §9, §28: keys keep their deadlines and their order of writes beside a member of the last release. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { Kv, KvOperation, type KvStore, LeaseId, SealogClient } from "../../src/client.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const commit = ReleasedPrograms.previous
const program = await ReleasedPrograms.commandOf(commit)
const day = 86_400_000
const together = { concurrency: "unbounded" } as const

type Write = Effect.Effect<{ readonly revision: number }, unknown, KvStore>

const writeAndRead = Effect.gen(function* () {
  const expiresAt = (yield* Clock.currentTimeMillis) + day
  const writes: ReadonlyArray<Write> = [
    Kv.put("a", "1"),
    Kv.put("a", "2", { ttl: "1d" }),
    Kv.put("b", "1", { ttl: "1d" }),
    Kv.put("b", "2"),
    Kv.txn({ onSuccess: [KvOperation.put("c", "1"), KvOperation.get("a")] }),
    Kv.put("c", "2", { expiresAt })
  ]
  const refused: ReadonlyArray<Write> = [
    Kv.put("d", "1", { expiresAt: 5 }),
    Kv.put("d", "1", { lease: yield* LeaseId.random })
  ]
  const outcomes = yield* Effect.all([...writes, ...refused.map(Effect.flip)], together)
  expect(outcomes.slice(-2)).toMatchObject([
    { _tag: "LeaseTimeOutOfRange" },
    { _tag: "LeaseUnknown" }
  ])
  const entries = yield* Effect.forEach(
    "abcd",
    (key) => Kv.find(key, { withExpiry: true }),
    together
  )
  expect(entries.map((entry) => entry && [entry.lease, entry.expiresAt])).toEqual([
    [null, expect.closeTo(expiresAt, -6)],
    [null, undefined],
    [null, expiresAt],
    undefined
  ])
})

it.live(
  "puts with a time to live work in a cluster of two releases, whichever member leads and whichever receives them",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined)
        return context.skip(`no history here, reason: ${commit} is not in it`)
      const places = yield* ProcessCluster.places(2)
      const flags = [
        ...ProcessCluster.bootstrapFlags(places),
        "--kek-file",
        (yield* Process.fresh).kekFile
      ]
      const nodes = yield* Effect.forEach(
        places,
        (place, at) => ProcessCluster.serveAt(place, flags, at === 0 ? { program } : {}),
        together
      )
      const run = (...line: Array<string>) =>
        Process.succeed(...line, ...ProcessCluster.socketOf(places[1]!))
      yield* ProcessCluster.put(places, "first", "v")
      for (const { nodeName } of places) {
        yield* run("leader", "transfer", nodeName)
        for (const { address } of nodes) {
          // A new leader delays puts with a lifetime until it knows the clocks, so other puts overtake them.
          yield* Effect.provide(
            Kv.put("first", "v", { ttl: "1d" }),
            SealogClient.layer({ endpoints: [address] })
          )
          yield* Effect.provide(writeAndRead, SealogClient.layer({ endpoints: [address] }))
        }
      }
    })
)
