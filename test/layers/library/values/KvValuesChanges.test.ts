/** `KvValues.changes` follows its list without a gap or a repetition, even if writes come between pages. */
import { symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import { KvStore, KvValues } from "../../../../src/index.ts"
import * as Manual from "../../../support/Manual.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const counters = KvValues.make({ prefix: "count/", value: Schema.Int })
const keys = [..."abcdefgh"]

describe("the `changes` stream of KvValues", () => {
  it.effect.each([1, 2, 3, 4, 5])(
    "emits each key's current value and then its later writes, once and in order, despite writes during the initial listing: seed %i",
    (seed) =>
      Effect.gen(function* () {
        const numbers = seededNumbers(seed)
        const writer = yield* counters
        /** The states of each key, oldest first. A put writes a new number, and a delete `undefined`. */
        const history = new Map(keys.map((key) => [key, [] as Array<number | undefined>]))
        let next = 0
        const write = Effect.suspend(() => {
          const key = keys[numbers.below(keys.length)]!
          const states = history.get(key)!
          const value = states.at(-1) !== undefined && numbers.below(3) === 0 ? undefined : next++
          states.push(value)
          return Effect.orDie(
            Effect.asVoid(value === undefined ? writer.delete(key) : writer.put(key, value))
          )
        })
        const writes = Effect.replicateEffect(write, 8)
        yield* writes
        /** How many states each key had when its page was read. */
        const listedCounts = new Map<string, number>()
        const reader = yield* Effect.updateService(counters, KvStore, (store) => ({
          ...store,
          range: (options: Parameters<typeof store.range>[0]) =>
            Effect.tap(Effect.andThen(writes, store.range({ ...options, limit: 2 })), (page) => {
              const last = page.continuation
                ? Buffer.from(page.continuation).toString().at(-1)!
                : "z"
              for (const key of keys) {
                if (key <= last && !listedCounts.has(key))
                  listedCounts.set(key, history.get(key)!.length)
              }
              return writes
            })
        }))
        const events = yield* reader.changes().pipe(
          Stream.tap(({ _tag }) =>
            _tag === "Listed" ? Effect.andThen(writes, writer.put("end", 0)) : Effect.void
          ),
          Stream.takeUntil((event) => event._tag === "Put" && event.key === "end"),
          Stream.runCollect
        )
        expect(events.filter(({ _tag }) => _tag === "Listed")).toHaveLength(1)
        for (const [key, states] of history) {
          const seen = events.flatMap((event) =>
            event._tag === "Listed" || event.key !== key
              ? []
              : [event._tag === "Put" ? event.value : undefined]
          )
          const count = listedCounts.get(key)!
          const listed = states[count - 1] === undefined ? [] : [states[count - 1]]
          expect(seen, key).toEqual([...listed, ...states.slice(count)])
        }
      }).pipe(Effect.provide(quietNode()))
  )
})

type Copy = ReadonlyMap<string, number>
interface Recipe {
  readonly follow: (view: object, publish: (copy: Copy) => void) => Effect.Effect<void>
}

it.effect("the manual's copy of a view drops a key that was deleted between two runs", () =>
  Effect.gen(function* () {
    const folder = yield* TemporaryDirectory.make("recipe")
    const path = join(folder, "follow.mts")
    symlinkSync(join(import.meta.dirname, "../../../../node_modules"), join(folder, "node_modules"))
    writeFileSync(path, Manual.blocksOf("embed/values", "Following changes")[0]!)
    const { follow } = yield* Effect.promise((): Promise<Recipe> => import(path))
    const view = yield* counters
    for (const key of "abc") yield* view.put(key, 1)
    const outages = yield* Queue.make<void>()
    const outage = Effect.andThen(Queue.offer(outages, undefined), Effect.fail("outage"))
    // Each run fails after its first deletion.
    const changes = () =>
      view.changes().pipe(
        Stream.takeUntil(({ _tag }) => _tag === "Delete"),
        Stream.concat(Stream.fromEffect(outage))
      )
    const copies = yield* Queue.make<Copy>()
    yield* Effect.forkScoped(follow({ changes }, (copy) => Queue.offerUnsafe(copies, copy)))
    const first = yield* Queue.take(copies)
    yield* view.put("c", 2)
    yield* view.delete("a")
    yield* Queue.take(outages)
    yield* view.delete("b")
    yield* TestClock.adjust("1 second")
    const second = yield* Queue.take(copies)
    expect([first, second].map(Object.fromEntries)).toEqual([{ b: 1, c: 2 }, { c: 2 }])
  }).pipe(Effect.scoped, Effect.provide(quietNode()))
)
