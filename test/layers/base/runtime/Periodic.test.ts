import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import type { GroupId, NodeName } from "../../../../src/domain/Ids.ts"
import * as Periodic from "../../../../src/layers/base/runtime/Periodic.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"

describe("Periodic.every", () => {
  it.effect(
    "waits for the interval before each execution of its task, and stops when its scope closes",
    () =>
      Effect.gen(function* () {
        const starts: Array<number> = []
        const task = Effect.gen(function* () {
          starts.push(yield* Clock.currentTimeMillis)
          yield* Effect.sleep(5)
        })
        yield* Effect.scoped(
          Effect.andThen(Periodic.every("a task", 10, task), TestClock.adjust(42))
        )
        yield* TestClock.adjust(100)
        expect(starts).toEqual([10, 25, 40])
      })
  )
})

const groupId = 0 as GroupId
const damage = new RecordCorrupted({ record: "state", groupId, reason: "inconsistent" })

it.effect.each([
  { name: "a defect", end: Effect.die("thrown"), shown: ["a task"], lineCount: 5, marks: [] },
  { name: "RecordCorrupted", end: Effect.die(damage), shown: [], lineCount: 0, marks: ["read"] },
  { name: "an interruption from within", end: Effect.interrupt, shown: [], lineCount: 0, marks: [] }
])(
  "Periodic.fork restarts a task that ends with $name, and doubles the delay each time, up to a minute",
  ({ end, lineCount, marks, shown }) =>
    Effect.gen(function* () {
      const { counters, recentEvents } = yield* Telemetry
      const seconds: Array<number> = []
      const reasons = new Set<string>()
      const task = Effect.flatMap(Clock.currentTimeMillis, (millis) =>
        seconds.push(millis / 1_000) < 9 ? end : Effect.void
      )
      const mark = { set: (reason: string) => reasons.add(reason) }
      yield* Effect.provideService(Periodic.fork("a task", task), DamageMark, mark as never)
      yield* TestClock.adjust("1 hour")
      expect(seconds).toEqual([0, 1, 3, 7, 15, 31, 63, 123, 183])
      expect([...reasons]).toEqual(marks)
      expect(recentEvents()).toEqual(Array(lineCount).fill(expect.stringContaining("thrown")))
      expect([1, 25].map((hours) => counters.failedTasks.recent(hours * 3_600_000))).toEqual([
        shown,
        []
      ])
    }).pipe(
      Effect.provide(TelemetryLive.layer({ nodeName: "n1" as NodeName, groupId })),
      Effect.provide(Logger.layer([]))
    )
)
