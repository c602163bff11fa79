/**
 * Three members run the same job again and again, for three nights:
 * `npm run example -- nightly`.
 *
 * The members share one process here, to keep the example short. `Job.ts` is the same for any `KvStore`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KekProviderNone, Member, MemoryCluster, NodeName, SealogLocks } from "../../src/index.ts"
import * as Job from "./Job.ts"

const names = ["n1", "n2", "n3"]
const cluster = new MemoryCluster(names)
const member = (name: string) =>
  Layer.provideMerge(
    SealogLocks.layer(),
    Member.layerKvMemory({ cluster, nodeName: NodeName.make(name) })
  )

const program = Effect.gen(function* () {
  const all = { concurrency: "unbounded" } as const
  const members = yield* Effect.forEach(names, (name) => Layer.build(member(name)), all)
  const balances = yield* Effect.provide(Job.Balances, members[0]!)
  yield* balances.put("ada", 10_000)
  for (const night of ["2027-01-01", "2027-01-02", "2027-01-03"]) {
    const round = Effect.forEach(
      members,
      (services) => Effect.provide(Job.run(night), services),
      all
    )
    const outcomes: Array<string> = []
    // A round can find the lock still held by the previous night. A scheduler would also try again.
    while (!outcomes.includes("found it paid")) outcomes.push(...(yield* round))
    const paidCount = outcomes.filter((outcome) => outcome === "paid").length
    console.log(`${night}: paid ${paidCount} time, ada has ${yield* balances.get("ada")}`)
  }
})

await Effect.runPromise(program.pipe(Effect.scoped, Effect.provide(KekProviderNone.layer)))
