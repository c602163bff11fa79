/** SPEC §9: transactions with gets keep their results and their order beside a member of the last release. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { Kv, KvOperation, SealogClient } from "../../src/client.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const commit = ReleasedPrograms.previous
const program = await ReleasedPrograms.commandOf(commit)
const together = { concurrency: "unbounded" } as const

/** Each transaction reads the key that the one before it has written. */
const chain = Effect.gen(function* () {
  yield* Kv.put("0", "start")
  const numbers = Array.from({ length: 100 }, (_, at) => at + 1)
  const answers = yield* Effect.forEach(
    numbers,
    (at) =>
      Kv.txn({
        onSuccess: [KvOperation.get(`${(at - 1) % 2}`), KvOperation.put(`${at % 2}`, `${at}`)]
      }),
    together
  )
  expect(
    answers.map(
      ({ results: [read] }) => read?._tag === "Found" && `${Buffer.from(read.found.value)}`
    )
  ).toEqual(["start", ...numbers.slice(0, -1).map(String)])
})

/** Puts and transactions with gets take turns on one key. */
const mixed = Effect.gen(function* () {
  const txn = Kv.txn({ onSuccess: [KvOperation.get("0"), KvOperation.put("1", "v")] })
  const calls = Array.from({ length: 12 }, () => [txn, Kv.put("1", "v")]).flat()
  const revisions = (yield* Effect.all(calls, together)).map(({ revision }) => revision)
  expect(revisions).toEqual(calls.map((_, at) => revisions[0]! + at))
})

it.live(
  "transactions with gets work in a cluster of two releases, whichever member leads and whichever receives them",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined)
        return context.skip(`no history here, reason: ${commit} is not in it`)
      const places = yield* ProcessCluster.places(2)
      const { kekFile } = yield* Process.fresh
      const flags = [...ProcessCluster.bootstrapFlags(places), "--kek-file", kekFile]
      const nodes = yield* Effect.forEach(
        places,
        (place, at) => ProcessCluster.serveAt(place, flags, at === 0 ? { program } : {}),
        together
      )
      yield* ProcessCluster.put(places, "first", "v")
      for (const { nodeName } of places) {
        yield* Process.succeed(
          "leader",
          "transfer",
          nodeName,
          ...ProcessCluster.socketOf(places[1]!)
        )
        for (const { address } of nodes)
          yield* Effect.provide(
            Effect.andThen(chain, mixed),
            SealogClient.layer({ endpoints: [address] })
          )
      }
    })
)
