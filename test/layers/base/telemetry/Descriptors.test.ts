/** Open descriptors are counted, and somebody is told before there are none left. */
import { closeSync, openSync } from "node:fs"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { NodeEvent } from "../../../../src/domain/base/telemetry/NodeEvent.ts"
import * as Descriptors from "../../../../src/layers/base/telemetry/Descriptors.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"

describe("the file descriptor monitor", () => {
  it("reports a count that rises and falls as the process opens and closes files", (context) => {
    const read = Descriptors.reader()
    const before = read()
    context.skip(before === undefined, "no reason to count: this system has no /proc")
    const opened = Array.from({ length: 7 }, () => openSync("/dev/null", "r"))
    expect(read()).toEqual({ ...before!, openCount: before!.openCount + 7 })
    opened.forEach(closeSync)
    expect(read()).toEqual(before)
    expect(before!.countMax).toBeGreaterThan(before!.openCount)
  })

  it.effect(
    "logs one event when free descriptors run low, and one when there are enough again",
    () =>
      Effect.gen(function* () {
        const events: Array<NodeEvent> = []
        const report = (event: NodeEvent) => void events.push(event)
        let openCount = 90
        yield* Layer.build(
          Descriptors.watch(() => ({ openCount, countMax: 100 })).pipe(
            Layer.provide(Layer.succeed(Telemetry, { report } as Telemetry["Service"]))
          )
        )
        const at = (count: number) => {
          openCount = count
          return TestClock.adjust("2 seconds")
        }
        for (const count of [90, 91, 100, 85, 81, 80, 50]) yield* at(count)
        expect(events).toEqual([
          { _tag: "DescriptorsLow", openCount: 91, countMax: 100 },
          { _tag: "DescriptorsEnough", openCount: 80, countMax: 100 }
        ])
      })
  )
})
