/**
 * SPEC §23: holders add to a sum without a compare, and are interrupted at seeded steps. Only the lock keeps
 * the sum equal to the number of receipts.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { Elections, Kv, KvOperation, KvStore, SealogLocks } from "../../../../src/index.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { kinds, type Services, withLocks } from "./DelayedStores.ts"

const turns = (count: number) => Effect.replicateEffect(Effect.yieldNow, count, { discard: true })

/** Returns how many additions were lost. */
const play = Effect.fnUntraced(function* (
  kind: keyof typeof kinds,
  seed: number,
  change = (services: Services) => services
) {
  const { below } = seededNumbers(seed)
  const { own } = yield* kinds[kind](Effect.suspend(() => turns(below(60))))
  let receiptCount = 0
  const add = Effect.gen(function* () {
    const sum = Number((yield* Kv.getText("data/sum")) ?? 0)
    const receipt = KvOperation.put(`data/receipt/${receiptCount++}`, "")
    yield* Kv.txn({ onSuccess: [KvOperation.put("data/sum", `${sum + 1}`), receipt] })
  })
  const cutOff = Effect.suspend(() => turns(below(50)))
  const lock = SealogLocks.withLock("sum")
  const ways = [
    lock(add),
    Effect.raceFirst(
      lock(add),
      Effect.suspend(() => turns(below(200)))
    ),
    Effect.ignore(lock(Effect.raceFirst(add, Effect.andThen(cutOff, Effect.fail("late"))))),
    lock(Effect.raceFirst(add, cutOff)),
    Elections.use(({ campaign }) => campaign("sum", "me", () => Effect.raceFirst(add, cutOff)))
  ]
  const next = Effect.suspend(
    (): Effect.Effect<unknown, unknown, Effect.Services<(typeof ways)[number]>> =>
      ways[below(ways.length)]!
  )
  const lostCount = Effect.gen(function* () {
    yield* Effect.replicateEffect(next, 40, { concurrency: 4 })
    // Every delayed write has arrived after this many turns.
    yield* turns(200)
    yield* Kv.put("end", "")
    const receipts = yield* Kv.count({ prefix: "data/receipt/" })
    expect(receipts).toBeGreaterThan(0)
    return receipts - Number(yield* Kv.getText("data/sum"))
  })
  const run = Effect.flatMap(withLocks(change(own)), (all) => Effect.provideContext(lostCount, all))
  return yield* inTime(Effect.scoped(run))
}, Effect.scoped)

const seeds = Array.from({ length: seedCount({ few: 3, all: 20 }) }, (_, seed) => seed)

/** A planted bug: the locks learn of no abandoned write. */
const hideAbandoned = (services: Services) =>
  Context.add(services, KvStore, { ...Context.get(services, KvStore), abandonedWrites: undefined })

describe.each(Object.keys(kinds) as Array<keyof typeof kinds>)("on %s", (kind) => {
  it.effect("no addition is lost if holders are interrupted at random steps", () =>
    Effect.gen(function* () {
      for (const seed of seeds) expect(yield* play(kind, seed), `seed ${seed}`).toBe(0)
    })
  )

  it.effect("the search catches a lock that ignores abandoned writes", () =>
    Effect.gen(function* () {
      let lostCount = 0
      for (const seed of seeds) lostCount ||= yield* play(kind, seed, hideAbandoned)
      expect(lostCount).toBeGreaterThan(0)
    })
  )
})
