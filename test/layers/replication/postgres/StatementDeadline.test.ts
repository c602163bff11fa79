/** SPEC §25: how long an upload may take, on a test clock. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { sharedCommitBytesMax } from "../../../../src/domain/Limits.ts"
import { defaultPatienceMillis } from "../../../../src/layers/replication/postgres/Retry.ts"
import * as StatementDeadline from "../../../../src/layers/replication/postgres/StatementDeadline.ts"
import { start } from "../../../support/Fibers.ts"

const setUp = () => {
  const link = { isDead: false }
  const execute = () => (link.isDead ? Effect.never : Effect.void)
  const pool = { reserve: Effect.succeed({ execute }) }
  const withConnection = StatementDeadline.make(pool as never, 5_000)
  /** Returns "done", or the limit in seconds that the upload has missed. */
  const upload = Effect.fnUntraced(function* (bytes: number, seconds = 1_000) {
    const fiber = yield* start(
      Effect.match(
        withConnection(bytes, () => Effect.sleep(seconds * 1_000)),
        {
          onSuccess: () => "done",
          onFailure: ({ message }) => Number(/within (\d+) ms/.exec(message)![1]) / 1_000
        }
      )
    )
    yield* TestClock.adjust("1 hour")
    return yield* Fiber.join(fiber)
  })
  return { link, upload }
}

it.effect("each time-out gives the next upload more time, until a quick upload takes it back", () =>
  Effect.gen(function* () {
    const { upload } = setUp()
    expect(yield* Effect.replicateEffect(upload(1_000_000), 5)).toEqual([5, 15, 25, 45, 45])
    expect(yield* upload(1_000)).toBe(5)
    expect(yield* upload(1_000_000, 1)).toBe("done")
    expect(yield* upload(1_000_000)).toBe(7)
  })
)

it.effect("an upload that only waits for the server gives the next no more time", () =>
  Effect.gen(function* () {
    const { upload } = setUp()
    expect([yield* upload(100_000, 4), yield* upload(8_000_000)]).toEqual(["done", 5])
  })
)

it.effect("a dead connection never gets the longer limit", () =>
  Effect.gen(function* () {
    const { link, upload } = setUp()
    link.isDead = true
    expect(yield* Effect.replicateEffect(upload(8_000_000), 4)).toEqual([5, 5, 5, 5])
  })
)

it.effect("the largest commit fits at 1 Mbit/s, and no attempt uses up the default patience", () =>
  Effect.gen(function* () {
    const { upload } = setUp()
    const limits = yield* Effect.replicateEffect(upload(sharedCommitBytesMax), 5)
    expect(Math.max(...limits) * 1_000).toBeLessThan(defaultPatienceMillis)
    expect(yield* upload(sharedCommitBytesMax, sharedCommitBytesMax / 119_000)).toBe("done")
  })
)
